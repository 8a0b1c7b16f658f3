/** Reading the past of a long history replays only the entries since the nearest snapshot, and does so once. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { assign, createMachine, emit } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { MILESTONE_ENTRIES } from '#journal/common/snapshots.ts'
import { Connection } from '#journal/files/database.ts'
import { defineMachine } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'

const ENTRIES = 4_400
/** The last entry before a block's snapshot, and so the one that needs the longest replay. */
const WORST_SEQ = 3_999

async function withLongHistory(t: TestContext, options: { keep?: { ms: '30d' } } = {}) {
  const steps = { count: 0 }
  function add({ context }: { context: { cents: number } }) {
    steps.count++
    return { cents: context.cents + 1 }
  }
  const machine = createMachine({
    id: 'account',
    context: { cents: 0 },
    on: { ADD: { actions: [assign(add), emit({ type: 'added' })] } },
  })
  const account = defineMachine({ version: '1', machine, ...options })
  const runtime = new VirtualTimeRuntime({ actors: [account] })
  t.after(() => runtime.stop())
  const actor = runtime.actor(account, 'a')
  const send = (count: number) =>
    Promise.all(Array.from({ length: count }, () => actor.send({ type: 'ADD' })))
  await actor.start(undefined)
  await send(99)
  for (let seq = 100; seq < ENTRIES; seq += 100) await send(100)
  const { journal } = runtime.engine.shard
  journal.materialize()
  async function replayedBy(read: () => Promise<unknown>): Promise<number> {
    steps.count = 0
    await read()
    return steps.count
  }
  return { runtime, journal, actor, send, replayedBy }
}

test('a past state, a page of the timeline, a fork and a reset each replay at most one block of entries', async t => {
  const { runtime, journal, actor, replayedBy } = await withLongHistory(t)
  const lookUps = t.mock.method(journal, 'events').mock
  assert.equal((await actor.getSnapshot({ atSeq: WORST_SEQ }))?.context.cents, WORST_SEQ - 1)
  const reads = {
    state: () => actor.getSnapshot({ atSeq: WORST_SEQ }),
    timeline: () => runtime.engine.api.timeline({ address: actor.id, before: WORST_SEQ, limit: 50 }),
    fork: () => actor.fork('copy', { atSeq: WORST_SEQ }),
    reset: () => actor.reset({ toSeq: WORST_SEQ, reason: 'a test' }),
  }
  for (const [name, read] of Object.entries(reads)) {
    const replayed = await replayedBy(read)
    assert.ok(replayed > 0 && replayed <= 1_000 + limits.digestEvery, `${name}: ${replayed} entries`)
  }
  assert.equal(lookUps.callCount(), 0)
  assert.equal((await actor.getSnapshot())?.context.cents, WORST_SEQ - 1)
})

test('a reset that undoes another reset reads the history only back to the entry that the other returned to', async t => {
  const { journal, actor } = await withLongHistory(t)
  await actor.reset({ toSeq: ENTRIES - 20, reason: 'too far back' })
  const { mock } = t.mock.method(journal, 'entries')
  await actor.reset({ toSeq: ENTRIES - 10, reason: 'a test' })
  const read = mock.calls.flatMap(({ result }) => result).length
  assert.ok(read < 1_000, `${read} entries`)
})

test('under `keep.ms`, a new snapshot does not read the snapshots of all earlier blocks', async t => {
  const { journal, send } = await withLongHistory(t, { keep: { ms: '30d' } })
  const { mock } = t.mock.method(Connection.prototype, 'get')
  await send(100)
  journal.materialize()
  const ofSnapshots = mock.calls.filter(({ arguments: [sql] }) => sql.includes('FROM snapshot'))
  const seqs = ofSnapshots.map(({ result }) => Object(result).seq)
  assert.ok(seqs.includes(ENTRIES + 100))
  assert.ok(!seqs.includes(3 * MILESTONE_ENTRIES), `${seqs}`)
})
