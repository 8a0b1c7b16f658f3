/** Stopping such a runtime also closes its client, so the contracts that need one without the other do not apply. */
import { sharedFixture } from './client-fixtures.ts'
import { clientFollowingContract } from './client-following.contract.ts'
import { clientOperationsContract } from './client-operations.contract.ts'
import { clientWaitsContract } from './client-waits.contract.ts'

for (const contract of [clientFollowingContract, clientOperationsContract, clientWaitsContract])
  contract('as the owner of a shared directory', sharedFixture)
