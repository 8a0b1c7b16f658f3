/** One backup of a cluster under load, restored to other numbers of shards and to an embedded runtime. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import type { Runtime } from '#runtime/index.ts'
import { account, all, BackupFixture, OPENING, report, textsIn, transfer, vault } from '#test/support/bank.ts'
import { isSoak } from '#test/support/effort.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const ACCOUNTS = isSoak ? 1_000 : 200
const OWNERS = Array.from({ length: ACCOUNTS }, (_, number) => `a${number}`)
const TRANSFERS_BEFORE = isSoak ? 5_000 : 100
const SHARDS = isSoak ? [5, 32] : [5]
/** Everything that may be purged is purged within moments, unless the backup holds it. */
const PURGING = {
  checkpointEntriesMin: 100,
  checkpointEntriesPerActor: 1,
  checkpointCheckMs: 300,
  logPurgeSpan: 1,
  commandsPurgeMs: 50,
  commandsPurgeSpan: 1,
}

const inputOf = (number: number) => ({
  from: `a${(number * 7) % ACCOUNTS}`,
  to: `a${(number * 13 + 5) % ACCOUNTS}`,
  cents: 1 + (number % 9),
})

test('transfers go on during a backup, and each ends once wherever it is restored', async t => {
  const fixture = await BackupFixture.open(t, [account, transfer, vault])
  const server = await serverFor(t)
  const options = { cluster: { servers: server.url, shards: 4 }, limits: PURGING }
  const [member] = await Promise.all([fixture.start('a', options), fixture.start('b', options)])

  /** Idempotency keys by booking: of those that were acknowledged before the backup, and of all that were delivered. */
  const [handled, keys] = [new Set<string>(), new Map<string, string>()]
  let isBlocked = false
  const group = await member.consumerGroup('audit', account)
  group.consume(
    async ({ event, idempotencyKey }) => {
      keys.set(`${event.transfer} ${event.cents}`, idempotencyKey)
      if (isBlocked) await new Promise(() => {})
      handled.add(`${event.transfer} ${event.cents}`)
    },
    { attemptMs: NEVER_MS },
  )
  const statement = Array.from({ length: 400_000 }, (_, line) => line).join()
  await member.actor(vault, 'v').send({ type: 'put', file: new Blob([statement]) })
  await Promise.all(OWNERS.map(owner => member.actor(account, owner).start(undefined)))
  const outputs = new Map<string, string>()
  let [next, isLoading] = [0, true]
  const load = Array.from({ length: 6 }, async () => {
    while (isLoading) {
      const key = `t${next}`
      const handle = member.actor(transfer, key)
      await handle.start(inputOf(next++))
      outputs.set(key, await handle.output())
      if (!isSoak && isBlocked) await delay(200)
    }
  })
  // Each wait has a time limit, which all transfers of the soak could exceed together.
  for (let count = 100; count <= TRANSFERS_BEFORE; count += 100)
    await until(() => (outputs.size >= count && handled.size > 0) || undefined)
  isBlocked = true
  await until(() => keys.size > handled.size || undefined)
  // A booking that is delivered later may not be in the backup, and is then made again under another key.
  const unhandled = [...keys].filter(([booking]) => !handled.has(booking))
  const ended = new Map(outputs)
  const history = await all(member.actor(transfer, 't0').history())

  const backup = fixture.path('backup')
  const saved = await report('backup', backup, '--nats', server.url)
  assert.deepEqual(saved.warnings, [])
  isLoading = false
  await Promise.all(load)
  await fixture.stopAll()
  await server.stop()
  for (const name of ['a', 'b']) rmSync(fixture.path(name), { recursive: true })

  async function assertWhole(name: string, runtime: Runtime, entries: number): Promise<void> {
    const delivered = new Map<string, string>()
    const restored = await runtime.consumerGroup('audit', account)
    restored.consume(({ event, idempotencyKey }) => {
      delivered.set(`${event.transfer} ${event.cents}`, idempotencyKey)
    })
    // Of those that had not ended before the backup, some are in it, and the others are new here.
    const transfers = [...outputs.keys()]
    for (const key of transfers)
      if (!ended.has(key)) await runtime.actor(transfer, key).start(inputOf(Number(key.slice(1))))
    await until(
      async () => (await runtime.count(transfer, { status: 'done' })) === transfers.length || undefined,
    )
    await until(async () => (await restored.status()).handled >= 2 * transfers.length || undefined)
    const expected = new Map(OWNERS.map(owner => [owner, OPENING]))
    for (const key of transfers) {
      const { from, to, cents } = inputOf(Number(key.slice(1)))
      for (const [owner, amount] of [
        [from, -cents],
        [to, cents],
      ] as const) {
        expected.set(owner, expected.get(owner)! + amount)
        const booking = `${key} ${amount}`
        assert.ok(handled.has(booking) || delivered.has(booking), `the group has missed ${booking}`)
      }
    }
    const balanceOf = async (key: string) =>
      [key, await runtime.actor(account, key).select('balance')] as const
    const balances = await Promise.all((await all(runtime.list(account))).map(({ key }) => balanceOf(key)))
    assert.deepEqual(new Map(balances), expected)
    assert.deepEqual(await restored.status(), {
      handled: 2 * transfers.length,
      deadLettered: 0,
      pending: 0,
      retrying: 0,
    })
    for (const [booking, key] of unhandled) assert.equal(delivered.get(booking), key)
    for (const [key, output] of ended) assert.equal(await runtime.actor(transfer, key).output(), output)
    assert.deepEqual(await all(runtime.actor(transfer, 't0').history()), history)
    assert.ok((await textsIn(runtime, 'v'))[0] === statement)
    assert.equal((await runtime.stats()).deadLetters, 0)
    await fixture.stopAll()
    assert.ok(fixture.verify(name) > entries)
  }

  const { url } = await serverFor(t)
  for (const shards of SHARDS)
    await t.test(`a cluster of ${shards} shards`, async () => {
      const name = `shards${shards}`
      const restored = await restoreAndResume(
        backup,
        '--nats',
        url,
        '--cluster-name',
        name,
        '--shards',
        `${shards}`,
      )
      assert.deepEqual([restored.shards, restored.warnings], [shards, []])
      await assertWhole(
        name,
        await fixture.start(name, { cluster: { servers: url, name } }),
        restored.entries,
      )
    })
  await t.test('an embedded runtime', async () => {
    const restored = await restoreAndResume(backup, fixture.path('embedded'))
    await assertWhole('embedded', await fixture.start('embedded'), restored.entries)
  })
})
