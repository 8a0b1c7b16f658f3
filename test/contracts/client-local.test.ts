import { clientContracts } from './client-contracts.ts'
import { localFixture } from './client-fixtures.ts'

clientContracts('in this process', localFixture)
