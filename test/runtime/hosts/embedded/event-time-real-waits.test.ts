/** Deadlines of external workers run in real time, because the actor's own time stands still. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { Command } from '#actors/model/command.ts'
import { RealWaits } from '#runtime/hosts/embedded/event-time.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { workerOf } from '#test/support/engine-worker.ts'

/** An actor whose attempt was handed to an external worker, and a separate clock for its deadlines. */
async function waiting(t: TestContext) {
  const worker = workerOf(async ({ elsewhere }) => elsewhere(), { heartbeatMs: 1_000, attemptMs: 5_000 })
  const rt = await engineFixture([worker])
  t.after(() => rt.stop())
  const actor = rt.actor(worker, 'w')
  await actor.start({})
  await rt.advance(0)
  const life = () => rt.engine.shard.host.read('worker/w')!
  const clock = new VirtualClock(0)
  const logged: string[] = []
  const waits = new RealWaits(clock, (command: Command) => {
    const failure = command.kind === 'result' && command.outcome.status === 'error' && command.outcome.error
    logged.push(`${clock.now()}: ${failure ? failure.message : command.kind}`)
  })
  const pass = (ms: number) => {
    const until = clock.now() + ms
    while (clock.ring(until));
    clock.moveTo(until)
  }
  return { actor, life, waits, logged, pass }
}

test('attemptMs counts from the start, and heartbeatMs from the last heartbeat', async t => {
  const { life, waits, logged, pass } = await waiting(t)
  waits.note(life())
  for (let n = 0; n < 7; n++) {
    pass(900)
    waits.note(life())
  }
  assert.deepEqual(logged, ['5000: work: no result in time from the external worker'])
  pass(900)
  assert.equal(logged.length, 1)
  pass(200)
  assert.equal(logged[1], '7300: work: no heartbeat in time from the external worker')
})

test('deadlines are cancelled when the attempt ends or the waits are stopped', async t => {
  const { actor, life, waits, logged, pass } = await waiting(t)
  waits.note(life())
  await actor.send({ type: 'LEAVE' })
  waits.note(life())
  pass(10_000)
  assert.deepEqual(logged, [])
  await actor.send({ type: 'AGAIN' })
  waits.note(life())
  waits.stop()
  pass(10_000)
  assert.deepEqual(logged, [])
})
