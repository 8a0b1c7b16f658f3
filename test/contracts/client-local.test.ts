import { clientContract } from './client.contract.js'
import { localFixture } from './client-fixtures.js'
import { clientFollowingContract } from './client-following.contract.js'
import { clientListingContract } from './client-listing.contract.js'
import { clientOperationsContract } from './client-operations.contract.js'

clientContract('in this process', localFixture)
clientFollowingContract('in this process', localFixture)
clientListingContract('in this process', localFixture)
clientOperationsContract('in this process', localFixture)
