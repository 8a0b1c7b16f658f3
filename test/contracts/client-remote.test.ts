import { clientContracts } from './client-contracts.ts'
import { remoteFixture } from './client-fixtures.ts'

clientContracts('through the control socket', remoteFixture)
