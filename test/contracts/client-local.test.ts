import { clientContracts } from './client-contracts.js'
import { localFixture } from './client-fixtures.js'

clientContracts('in this process', localFixture)
