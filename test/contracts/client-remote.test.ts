import { clientContract } from './client.contract.js'
import { clientFollowingContract } from './client-following.contract.js'
import { clientListingContract } from './client-listing.contract.js'
import { clientOperationsContract } from './client-operations.contract.js'
import { remoteWorld } from './client-worlds.js'

clientContract('through the control socket', remoteWorld)
clientFollowingContract('through the control socket', remoteWorld)
clientListingContract('through the control socket', remoteWorld)
clientOperationsContract('through the control socket', remoteWorld)
