/** Requests to a cluster in which one shard's owner runs an earlier release. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '#actors/codec/codec.js'
import { PerdureError } from '#actors/errors/errors.js'
import { errorBody } from '#actors/errors/wire-error.js'
import { limits } from '#actors/limits/limits.js'
import type { ClusterClient } from '#cluster/index.js'
import { clusterApi } from '#runtime/api/nats/cluster-api.js'
import { SystemClock } from '#runtime/core/util/system-clock.js'

/** The owner of shard 0 responds with `result`, and that of shard 1 knows no verb. */
function upgrading(result: unknown) {
  const ask = async (shard: number, verb: string) =>
    encode(
      shard === 0
        ? { ok: true, result }
        : errorBody(new PerdureError('InvalidEvent', `unknown verb '${verb}'`)),
    )
  const client = { shards: 2, clock: new SystemClock(), owners: { ask } } as unknown as ClusterClient
  return clusterApi(client, { limits, mintId: () => 'unused' })
}

test('the audit log has the records of the owners that keep one', async () => {
  assert.deepEqual(await upgrading([{ id: 'a' }]).audit(), [{ id: 'a' }])
})

test('a verb that needs every shard names the owner that must be upgraded', async () => {
  await assert.rejects(
    upgrading([]).states({ type: 'order' }),
    /shard 1 runs an earlier version.*without 'states'/,
  )
})
