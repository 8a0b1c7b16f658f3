import { clientContract } from './client.contract.js'
import { clientFollowingContract } from './client-following.contract.js'
import { clientListingContract } from './client-listing.contract.js'
import { clientOperationsContract } from './client-operations.contract.js'
import { localWorld } from './client-worlds.js'

clientContract('in this process', localWorld)
clientFollowingContract('in this process', localWorld)
clientListingContract('in this process', localWorld)
clientOperationsContract('in this process', localWorld)
