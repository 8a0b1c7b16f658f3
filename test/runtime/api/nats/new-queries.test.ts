import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '#actors/codec/codec.ts'
import { limits } from '#actors/limits/limits.ts'
import { ShardRequests } from '#runtime/api/nats/shard-requests.ts'

test('a query that a member of 2.0 would misread is refused, and any other is answered', async () => {
  // These are the replies of 2.0.
  const error = {
    code: 'InvalidEvent',
    message: "unknown verb 'countBy': expected one of describe",
    retryable: false,
  }
  const ask = async (_: number, verb: string) =>
    encode(verb === 'countBy' ? { ok: false, error } : { ok: true, result: 0 })
  const client = { shards: 1, clock: { after: () => () => {} }, owners: { ask } }
  const requests = new ShardRequests(client as never, limits)
  const refusal = { code: 'Unavailable', retryable: false, message: /runs Perdure 2\.0/ }
  await assert.rejects(requests.ofAll('count', { state: ['a', 'b'] }), refusal)
  await assert.rejects(requests.ofAll('list', { status: ['done'] }), refusal)
  await assert.rejects(requests.ofAll('countBy', { groupBy: 'state' }), refusal)
  assert.deepEqual(await requests.ofAll('count', { state: 'a' }), [0])
})
