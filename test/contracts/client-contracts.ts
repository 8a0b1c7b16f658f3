/** The contracts that a client fulfills on every transport. Those of blobs, workflows and events take longer, and have files of their own. */
import { clientContract } from './client.contract.js'
import { clientDeferredContract } from './client-deferred.contract.js'
import { clientErrorsContract } from './client-errors.contract.js'
import type { FixtureMaker } from './client-fixtures.js'
import { clientFollowingContract } from './client-following.contract.js'
import { clientListingContract } from './client-listing.contract.js'
import { clientOperationsContract } from './client-operations.contract.js'
import { clientStacksContract } from './client-stacks.contract.js'
import { clientWaitsContract } from './client-waits.contract.js'

export function clientContracts(name: string, open: FixtureMaker): void {
  clientContract(name, open)
  clientDeferredContract(name, open)
  clientErrorsContract(name, open)
  clientFollowingContract(name, open)
  clientListingContract(name, open)
  clientOperationsContract(name, open)
  clientStacksContract(name, open)
  clientWaitsContract(name, open)
}
