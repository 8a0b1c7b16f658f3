/** The contracts that a client fulfills on every transport. Those of blobs, workflows and events take longer, and have files of their own. */
import { clientContract } from './client.contract.ts'
import { clientDeferredContract } from './client-deferred.contract.ts'
import { clientErrorsContract } from './client-errors.contract.ts'
import type { FixtureMaker } from './client-fixtures.ts'
import { clientFollowingContract } from './client-following.contract.ts'
import { clientListingContract } from './client-listing.contract.ts'
import { clientOperationsContract } from './client-operations.contract.ts'
import { clientStacksContract } from './client-stacks.contract.ts'
import { clientWaitsContract } from './client-waits.contract.ts'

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
