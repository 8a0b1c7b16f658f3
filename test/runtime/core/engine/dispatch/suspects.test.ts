import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, engineFixture, suspendedBy } from '#test/support/engine-fixture.ts'
import { workerOf } from '#test/support/engine-worker.ts'

const hang = () => new Promise<never>(() => {})

/** Kills the host once it is idle, because virtual time advances for a killed host only if it was idle. */
async function kill(rt: VirtualTimeRuntime): Promise<never> {
  const { host } = rt.engine.shard
  do await setImmediate()
  while (!host.isIdle)
  host.kill()
  return hang()
}

/** Restarts the process until no activity calls `kill` any more. Returns the number of crashes. */
async function deathsOf(rt: VirtualTimeRuntime): Promise<number> {
  for (let deaths = 0; deaths < 20; deaths++) {
    await rt.advance(30_000)
    if (!rt.engine.shard.host.isOver) return deaths
    await rt.crash()
  }
  return assert.fail('it kills for ever')
}

suite('an activity that crashes its process', () => {
  for (const innocents of [0, 5, 40])
    test(`suspends its actor, while the ${innocents} that ran beside it continue`, async () => {
      let begun: string[] = []
      const worker = workerOf(
        ({ input }) => {
          if (rt.engine.shard.host.isOver) return hang()
          begun.push(String(input))
          if (input !== 'deadly') return hang()
          begun = []
          return kill(rt)
        },
        { attemptMs: 600_000 },
      )
      await using rt = await engineFixture([worker], { suspectAloneMsMax: 1_000 })
      const keys = Array.from({ length: innocents }, (_, n) => `w-${n}`)
      await Promise.all(keys.map(name => rt.actor(worker, name).start({ arg: name })))
      await rt.actor(worker, 'v').start({ arg: 'deadly' })
      const deaths = await deathsOf(rt)
      assert.equal(deaths, 10)
      const { value, context } = (await rt.actor(worker, 'v').getSnapshot())!
      assert.deepEqual([value, context.error?.code], ['working', undefined])
      assert.notEqual(suspendedBy(rt, 'worker/v'), undefined)
      assert.deepEqual(begun.sort(), keys.sort(), 'all others run again')
      for (const name of keys) assert.equal((await rt.actor(worker, name).getSnapshot())?.value, 'working')
      assertReplays(rt)
    })

  test('is not confused with a suspect that survives its trial before each crash', async () => {
    const worker = workerOf(hang, { attemptMs: 600_000 })
    await using rt = await engineFixture([worker])
    await rt.actor(worker, 'w').start({})
    for (let crash = 0; crash < 8; crash++) {
      await rt.advance(20_000)
      await rt.crash()
    }
    await rt.advance(0)
    assert.equal((await rt.actor(worker, 'w').getSnapshot())?.value, 'working')
    assert.equal(rt.calls('work').at(-1)?.attempt, 9)
  })
})

suite('suspected activities', () => {
  test('all start, even if earlier suspects are cancelled or terminated', async () => {
    const begun = new Set<string>()
    const worker = workerOf(
      ({ input }) => {
        begun.add(String(input))
        return hang()
      },
      { attemptMs: 600_000 },
    )
    await using rt = await engineFixture([worker])
    const keys = Array.from({ length: 12 }, (_, n) => `w-${n}`)
    await Promise.all(keys.map(name => rt.actor(worker, name).start({ arg: name })))
    await rt.advance(0)
    for (let crash = 0; crash < 3; crash++) await rt.crash()
    begun.clear()
    await rt.advance(0)
    assert.ok(begun.size < keys.length, 'not all at once')
    // Among waiting and running suspects, a third are cancelled, a third terminated, and a third left alone.
    for (const [n, name] of keys.entries()) {
      if (n % 3 === 0) await rt.actor(worker, name).send({ type: 'LEAVE' })
      if (n % 3 === 1) await rt.actor(worker, name).terminate('no more')
    }
    await rt.advance(20_000)
    for (const [n, name] of keys.entries()) if (n % 3 === 2) assert.ok(begun.has(name), name)
    assertReplays(rt)
  })
})
