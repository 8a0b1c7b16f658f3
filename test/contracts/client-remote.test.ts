import { clientContracts } from './client-contracts.js'
import { remoteFixture } from './client-fixtures.js'

clientContracts('through the control socket', remoteFixture)
