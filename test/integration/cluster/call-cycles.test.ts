/** Actors in different shards that wait for each other's replies. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { STUCK_MS } from '#actors/model/settlement.ts'
import { shardOf } from '#cluster/connection/names.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { account } from '#test/support/paying-accounts.ts'
import { runningMember } from '#test/support/running-member.ts'
import { until } from '#test/support/until.ts'

/** Runs the checks of each minute at once, as if 15 minutes had passed. All else needs the server's time. */
class HurriedClock extends SystemClock {
  #aheadMs = 0

  override now(): number {
    return super.now() + this.#aheadMs
  }

  override inBackground(delayMs: number, task: () => void): () => void {
    if (delayMs !== 60_000) return super.inBackground(delayMs, task)
    return super.inBackground(100, () => {
      this.#aheadMs = STUCK_MS
      task()
      this.#aheadMs = 0
    })
  }
}

test('a cycle of calls across shards is reported', async t => {
  const warned: string[] = []
  const warn = (fields: object, message: string) =>
    void (message.includes('each other') && warned.push(JSON.stringify(fields)))
  const server = await startNatsServer()
  const parts = { clock: new HurriedClock(), logger: { warn, error() {} } }
  const member = await runningMember(t, [account], { servers: server.url, shards: 2 }, undefined, parts)
  t.after(() => server.stop())
  assert.notEqual(shardOf('account/a', 2), shardOf('account/b', 2))
  await member.actor(account, 'a').send({ type: 'PAY', to: 'b' })
  await member.actor(account, 'b').send({ type: 'PAY', to: 'a' })
  assert.match(await until(() => warned[0]), /account\/[ab].*wait for each other/)
})
