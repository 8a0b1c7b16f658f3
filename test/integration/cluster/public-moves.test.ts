/** Public requests while shards change their owners. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { strict } from '#test/support/http-fixture.ts'
import { connectionTo } from '#test/support/nats/nats-fixture.ts'
import { requested } from '#test/support/public-wire.ts'
import { runningMember } from '#test/support/running-member.ts'
import { until } from '#test/support/until.ts'

let server: NatsServer
before(async () => {
  server = await startNatsServer()
})
// Stops after the members, which need it to leave the cluster.
after(() => server.stop())

test('no request fails or is applied twice while one member leaves and another joins', async t => {
  const cluster = { servers: server.url, name: 'moves', shards: 8 }
  await runningMember(t, [strict], { ...cluster, member: 'm1' })
  const leaving = await runningMember(t, [strict], { ...cluster, member: 'm2' })
  const nc = await connectionTo(t, server.url)
  let isOver = false
  const keys = Array.from({ length: 6 }, (_, n) => `s-${n}`)
  const sums = keys.map(() => 0)
  const clients = keys.map(async (key, index) => {
    while (!isOver) {
      const { body } = await requested(nc, `moves.ask.strict.${key}`, { type: 'ADD', n: 1 })
      assert.equal(body.ok, true, JSON.stringify(body))
      assert.equal(body.duplicate, false)
      const { context, seq } = body.snapshot as { context: { n: number }; seq: number }
      assert.equal(context.n, ++sums[index]!, key)
      const seen = await requested(nc, `moves.get.strict.${key}`, undefined, { 'Perdure-After': String(seq) })
      assert.equal((seen.body.snapshot as { seq: number } | undefined)?.seq, seq, JSON.stringify(seen.body))
    }
  })
  const all = Promise.all(clients)
  // One request may wait through both changes, so each client must get a reply before, between and after them.
  const allAnswered = () => {
    const earlier = [...sums]
    return Promise.race([all, until(() => sums.every((sum, index) => sum > earlier[index]!) || undefined)])
  }
  await allAnswered()
  await Promise.race([all, leaving.stop()])
  await allAnswered()
  const coming = await runningMember(t, [strict], { ...cluster, member: 'm3' })
  await Promise.race([all, until(() => coming.owned.length > 0 || undefined)])
  await allAnswered()
  isOver = true
  await all
})
