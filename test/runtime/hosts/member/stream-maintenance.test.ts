/** A member's limits on small servers. test/integration/cluster/server-limits.test.ts runs members on such servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { fitLimitsToServers } from '#runtime/hosts/member/stream-maintenance.ts'

test('the largest commit that the fitted limits allow fits one atomic publish', () => {
  for (const publishMessagesMax of [30, 120, 1_000]) {
    const fitted = fitLimitsToServers(limits, { publishMessagesMax, maxPayload: 1024 ** 2, shards: 1_024 })
    // The last step of a commit may also create its actor, so it counts twice.
    const bytes = fitted.commitBytesMax + 2 * fitted.stepSendsBytesMax + fitted.pendingBytesMax
    assert.ok(bytes <= fitted.clusterCommitBytesMax, `${bytes} bytes for ${publishMessagesMax} messages`)
    const chunks = Math.ceil(fitted.clusterCommitBytesMax / 1024 ** 2)
    const messages = chunks + fitted.commitMessagesMax + 2 * fitted.stepEffectsMax
    assert.ok(messages <= publishMessagesMax, `${messages} of ${publishMessagesMax} messages`)
  }
})
