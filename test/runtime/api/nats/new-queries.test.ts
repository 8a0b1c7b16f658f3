import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '#actors/codec/codec.ts'
import { limits } from '#actors/limits/limits.ts'
import { ShardRequests } from '#runtime/api/nats/shard-requests.ts'

test('a query that a member of 2.0 would misread is refused, and any other is answered', async () => {
  let reply: object = { ok: true, result: 0 }
  const client = { shards: 1, clock: { after: () => () => {} }, owners: { ask: async () => encode(reply) } }
  const requests = new ShardRequests(client as never, limits)
  const refusal = { code: 'Unavailable', retryable: false, message: /runs Perdure 2\.0/ }
  await assert.rejects(requests.ofAll('list', { status: ['done'] }), refusal)
  assert.deepEqual(await requests.ofAll('count', { state: 'a' }), [0])

  const errorsOf20 = [
    ['countBy', 'InvalidEvent', "unknown verb 'countBy': expected one of describe"],
    ['countBy', 'InvalidEvent', "'countBy' on the subject of the type 'door' must be about that type"],
    ['count', 'Unavailable', 'the request failed with an internal error: see the log of the runtime'],
  ] as const
  for (const [verb, code, message] of errorsOf20) {
    reply = { ok: false, error: { code, message, retryable: false } }
    await assert.rejects(requests.ofAll(verb, { state: ['a', 'b'] }), refusal)
    reply = { ...reply, isUnderstood: true }
    await assert.rejects(requests.ofAll(verb, { state: ['a', 'b'] }), { message })
  }
})
