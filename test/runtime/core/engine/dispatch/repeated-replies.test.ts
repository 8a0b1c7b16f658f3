/** The reply to a repeated command has the state of the first reply, and takes a replay only if nothing else has it. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { AppliedCommand, Delivery } from '#actors/ports/inbox.ts'
import { defineMachine } from '#runtime/index.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

const counter = defineMachine({
  machine: counterMachine,
  version: '1',
  reopen: 'ended',
  create: () => ({ from: 0 }),
})
const ADD = { type: 'ADD', n: 5 } as const

async function fixture(t: TestContext) {
  const rt = await engineFixture([counter])
  t.after(() => rt.stop())
  const actor = rt.actor(counter, 'c')
  await actor.start({ from: 0 }, { id: 'start' })
  const { host, journal } = rt.engine.shard
  const deliver = (delivery: Omit<Delivery, 'bytes' | 'respond'>) =>
    new Promise<AppliedCommand>((resolve, reject) =>
      host.deliver({
        ...delivery,
        bytes: 0,
        respond: outcome => ('applied' in outcome ? resolve(outcome.applied) : reject(outcome)),
      }),
    )
  /** Delivers an event as a cluster does, after it has waited that long in the stream. */
  const deliverAfter = async (waitedMs: number, commandId: string) => {
    const command = { kind: 'message', target: actor.id, commandId, event: ADD } as const
    const { seq, at, state, snapshot } = await deliver({ command, storedAt: rt.clock.now() - waitedMs })
    return { seq, at, state: state.toHex(), context: { ...(snapshot.context as object) } }
  }
  const replays = t.mock.method(journal, 'recordAt').mock
  return { rt, actor, journal, deliver, deliverAfter, replays }
}

test("the repeat of an actor's last command takes no replay", async t => {
  const { actor, replays } = await fixture(t)
  await actor.ask(ADD, { id: 'a' })
  const { duplicate, snapshot } = await actor.ask(ADD, { id: 'a' })
  assert.deepEqual([duplicate, snapshot.context.n, replays.callCount()], [true, 5, 0])
})

test('the repeat of a command whose reply was late takes no replay, for a minute', async t => {
  const { rt, actor, deliverAfter, replays } = await fixture(t)
  const first = await deliverAfter(5_000, 'late')
  await actor.send(ADD)
  assert.deepEqual(await deliverAfter(0, 'late'), first)
  assert.equal(replays.callCount(), 0)
  await rt.advance('1m')
  assert.deepEqual(await deliverAfter(0, 'late'), first)
  assert.ok(replays.callCount() > 0)
})

test('the repeat of a late command has the same answer as a replay gives', async t => {
  const { rt, actor, deliver } = await fixture(t)
  const target = actor.id
  const commands = [
    { kind: 'message', target, commandId: 'add', event: ADD },
    { kind: 'message', target, commandId: 'ignored', event: { type: 'UNKNOWN' } },
    { kind: 'operator', target, commandId: 'end', order: { type: 'terminate', reason: 'a test' } },
  ] as const
  const deliverAll = async (waitedMs: number) => {
    const answers = []
    for (const command of commands) {
      const { snapshot, state, logic, ...rest } = await deliver({
        command,
        storedAt: rt.clock.now() - waitedMs,
      })
      answers.push({ ...rest, state: state.toHex(), status: snapshot.status, context: snapshot.context })
      await rt.advance('1s')
    }
    return answers
  }
  await deliverAll(5_000)
  // Once the key has a new actor, the repeat of the termination cannot take the current state either.
  await actor.start({ from: 0 })
  const kept = await deliverAll(0)
  await rt.advance('1m')
  assert.deepEqual(kept, await deliverAll(0))
  assert.deepEqual(
    kept.map(({ duplicate, status }) => duplicate && status),
    ['active', 'active', 'stopped'],
  )
})

test('a reply that comes in time is not kept, and neither is the oldest of very many late ones', async t => {
  const { deliverAfter, replays } = await fixture(t)
  const isReplayed = async (commandId: string) => {
    replays.resetCalls()
    await deliverAfter(0, commandId)
    return replays.callCount() > 0
  }
  await deliverAfter(0, 'timely')
  await deliverAfter(5_000, 'oldest')
  assert.ok(await isReplayed('timely'))
  await Promise.all(Array.from({ length: 2_048 }, (_, n) => deliverAfter(5_000, `late-${n}`)))
  assert.deepEqual([await isReplayed('oldest'), await isReplayed('late-0')], [true, false])
})

test('a repeated start takes a replay only if its sender waits for the reply', async t => {
  const { actor, journal, deliver, replays } = await fixture(t)
  await actor.send(ADD)
  const { command } = journal.entries(actor.id, 0, 1)[0]!
  assert.ok((await deliver({ command, wantsNoReply: true })).duplicate)
  assert.equal(replays.callCount(), 0)
  assert.equal((await actor.start({ from: 0 }, { id: 'start' })).snapshot.context.n, 0)
})
