/** How the responses of a cluster's shards are merged. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '#actors/codec/codec.ts'
import { limits } from '#actors/limits/limits.ts'
import { ClusterEvents } from '#runtime/api/nats/cluster-events.ts'

test('offsets from before and after the log was recreated count as those of the old log', async () => {
  const incarnations = [2, 1, 2]
  const ask = async (shard: number) =>
    encode({
      ok: true,
      result: { offset: `1.0.${shard}`, incarnation: incarnations[shard], isExported: true },
    })
  const client = { shards: incarnations.length, endOfEvents: async () => '2.0', owners: { ask } }
  const { incarnation } = await new ClusterEvents(client as never, limits).shardOffsets({ type: 'order' })
  assert.equal(incarnation, 1)
})
