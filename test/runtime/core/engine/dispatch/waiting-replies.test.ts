import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UnavailableError } from '#actors/errors/errors.ts'
import { limitsWith } from '#actors/limits/limits.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { AppliedCommand, CommandOutcome } from '#actors/ports/inbox.ts'
import { Followers } from '#runtime/core/engine/dispatch/followers.ts'
import { WaitingReplies } from '#runtime/core/engine/dispatch/waiting-replies.ts'
import type { ActorInstance } from '#runtime/core/engine/step/actor-instance.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'

/** Held replies for commands to `job/j`, which by default wait until the state `late`. */
function fixture(bounds: Parameters<typeof limitsWith>[0] = {}) {
  const limits = limitsWith({ recentCommandsMax: 8, waitingRepliesMs: 100, ...bounds })
  const clock = new VirtualClock(0)
  const followers = new Followers(error => assert.fail(String(error)))
  const replies = new WaitingReplies({ followers, clock, limits })
  /** The state value and seq of each reply. */
  const answered: [value: unknown, seq: number][] = []
  const ask = (value: string, seq: number, until: string | null = 'late') => {
    const respond = (answer: CommandOutcome) => {
      assert.ok(answer.ok && 'applied' in answer)
      answered.push([answer.applied.snapshot.value, answer.applied.seq])
    }
    const command = { kind: 'message', commandId: `c-${seq}`, target: 'job/j', event: { type: 'E' } } as const
    const applied = {
      commandId: command.commandId,
      ...instanceAt(value, seq).record,
      snapshot: stateOf(value),
    }
    const delivery = { command, bytes: 10, respond, ...(until === null ? {} : { until }) }
    replies.reply(delivery, applied as unknown as AppliedCommand)
  }
  const goTo = (ms: number) => {
    while (clock.ring(ms));
    clock.moveTo(ms)
  }
  const step = (value: string, seq: number) =>
    followers.dispatch({
      entries: [{ address: 'job/j', seq } as JournalEntry],
      stepped: [instanceAt(value, seq)],
      published: [],
    })
  return { goTo, followers, answered, ask, step }
}

const stateOf = (value: string) => ({ value, status: 'active' as const, tags: new Set<string>() })

function instanceAt(value: string, seq: number): ActorInstance {
  const record = { seq, version: '1', at: seq, status: 'active', state: new Uint8Array(5) }
  const binding = { logic: { snapshot: () => stateOf(value) } }
  return { record, state: undefined, binding } as unknown as ActorInstance
}

test('a reply is sent at once if its state matches or the command has no `until`', () => {
  const { ask, answered } = fixture()
  ask('late', 1)
  ask('early', 2, null)
  assert.deepEqual(answered, [
    ['late', 1],
    ['early', 2],
  ])
})

test('a held reply is sent once, with the first matching state', () => {
  const { ask, step, goTo, answered } = fixture()
  ask('early', 3)
  // The steps of the command's own commit are announced afterwards, including those before the command.
  step('late', 2)
  step('early', 3)
  step('later', 4)
  assert.deepEqual(answered, [])
  step('late', 5)
  step('late', 6)
  goTo(1_000)
  assert.deepEqual(answered, [['late', 5]])
})

test('after waitingRepliesMs or too many later steps, the reply has the state after its command', () => {
  const { ask, step, goTo, answered } = fixture()
  ask('early', 1)
  goTo(99)
  assert.deepEqual(answered, [])
  goTo(100)
  ask('early', 2)
  for (let seq = 3; seq < 6; seq++) step('early', seq)
  assert.deepEqual(answered, [['early', 1]])
  step('early', 6)
  assert.deepEqual(answered, [
    ['early', 1],
    ['early', 2],
  ])
})

test('replies are not held beyond the count and byte limits, or when the shard stops', () => {
  const many = fixture({ waitingRepliesMax: 2 })
  for (const seq of [1, 2, 3]) many.ask('early', seq)
  assert.deepEqual(many.answered, [['early', 3]])
  many.followers.end(new UnavailableError('it stops'))
  assert.equal(many.answered.length, 3)
  const much = fixture({ waitingRepliesBytesMax: 30 })
  for (const seq of [1, 2, 3]) much.ask('early', seq)
  assert.deepEqual(much.answered, [['early', 3]])
  much.step('late', 4)
  much.ask('early', 5)
  assert.equal(much.answered.length, 3, 'there is room again')
})
