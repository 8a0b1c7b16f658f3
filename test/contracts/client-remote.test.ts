import { clientContract } from './client.contract.js'
import { remoteFixture } from './client-fixtures.js'
import { clientFollowingContract } from './client-following.contract.js'
import { clientListingContract } from './client-listing.contract.js'
import { clientOperationsContract } from './client-operations.contract.js'

clientContract('through the control socket', remoteFixture)
clientFollowingContract('through the control socket', remoteFixture)
clientListingContract('through the control socket', remoteFixture)
clientOperationsContract('through the control socket', remoteFixture)
