/** Stopping such a runtime also closes its client, so the contracts that need one without the other do not apply. */
import { sharedFixture } from './client-fixtures.js'
import { clientFollowingContract } from './client-following.contract.js'
import { clientOperationsContract } from './client-operations.contract.js'
import { clientWaitsContract } from './client-waits.contract.js'

for (const contract of [clientFollowingContract, clientOperationsContract, clientWaitsContract])
  contract('as the owner of a shared directory', sharedFixture)
