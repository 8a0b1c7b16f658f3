/** Records with long lists are stored as changes, and every reader gets the whole record. */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import * as fc from 'fast-check'
import { LogMismatchError } from '#actors/errors/errors.ts'
import type { Commit } from '#actors/model/commit.ts'
import {
  type ActorRecord,
  type Invocation,
  plainRecord,
  type RecordLists,
  type Task,
  withTask,
} from '#actors/model/record.ts'
import { itemsOf, withItem, withoutItem } from '#actors/util/shared-list.ts'
import { commitForm, openJournal } from '#journal/index.ts'
import { runs } from '#test/support/effort.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { plainRead } from '#test/support/journal-comparison.ts'
import { copyJournal, flipEvery, openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

const ADDRESS = 'job/1'
const LOG = { stream: 'PERDURE_JOURNAL', shard: 0 }
const range = (length: number) => Array.from({ length }, (_, index) => index)

function invocation(id: string, tasks: number): Invocation {
  const task = (input: number): Task => ({ input: `item ${input}`, attempt: 1, state: 'ready' })
  return {
    id,
    src: 'work',
    epoch: 1,
    startedAt: 0,
    position: 1,
    deadlineAt: 9,
    tasks: range(tasks).map(task),
  }
}

const child = (id: number) => ({ id: `c${id}`, src: 'kid', epoch: id })
const done = (output: unknown): Task => ({ input: undefined, attempt: 1, state: 'done', output })

const FIRST: RecordLists = {
  invocations: [invocation('each', 100), ...range(30).map(id => invocation(`i${id}`, 1))],
  children: range(31).map(child),
}

/** Makes the commits of one actor. */
class Job {
  readonly #maker = new CommitMaker()
  record: ActorRecord | undefined
  lists = FIRST

  commit(change: (lists: RecordLists) => RecordLists = lists => lists, persistSnapshot = false): Commit {
    this.lists = change(this.lists)
    const commit = this.#maker.make([{ address: ADDRESS, persistSnapshot }])
    const made = commit.records[0]!
    const before = this.record
    this.record = { ...made.record, ...this.lists }
    return { ...commit, records: [{ ...made, record: this.record, ...(before && { before }) }] }
  }
}

const finish = (index: number, output: unknown) => (lists: RecordLists) => {
  const each = itemsOf(lists.invocations).find(one => one.tasks.length > index)
  return each
    ? { ...lists, invocations: withItem(lists.invocations, withTask(each, index, done(output))) }
    : lists
}

const OUTPUTS = ['text', undefined, new Date(5), new Map([[1, 2n]]), { nested: [new Uint8Array(3)] }]
const id = fc.nat(45)
const anyChange = fc.oneof(
  fc.tuple(fc.nat(99), fc.constantFrom<unknown>(...OUTPUTS)).map(([index, output]) => finish(index, output)),
  id.map(id => (lists: RecordLists) => ({ ...lists, children: withItem(lists.children, child(id)) })),
  id.map(id => (lists: RecordLists) => ({ ...lists, children: withoutItem(lists.children, child(id)) })),
  fc.tuple(id, fc.boolean()).map(([id, isAdded]) => (lists: RecordLists) => ({
    ...lists,
    invocations: (isAdded ? withItem : withoutItem)(lists.invocations, invocation(`i${id}`, id % 3)),
  })),
  id.map(id => (lists: RecordLists) => {
    const [first, ...others] = itemsOf(lists.invocations)
    const moved = id % 2 === 0 ? [...others, first!] : [{ ...first!, position: id }, ...others]
    return { ...lists, invocations: moved }
  }),
)

function directoryFor(t: TestContext): string {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return path
}

test('a replica, its tables and its files after a crash have the same record after any changes', async t => {
  const steps = fc.array(fc.array(anyChange, { maxLength: 6 }), { minLength: 25, maxLength: 30 })
  const property = fc.property(steps, async steps => {
    const path = directoryFor(t)
    const [job, owner, writer] = [new Job(), new MemoryJournal(), commitForm.writer()]
    const replica = openForTest(join(path, 'replica'), { limits: { backlogSegmentsMax: 7 } })
    let bytes = 0
    for (const changes of steps) {
      const commit = job.commit(lists => changes.reduce((changed, change) => change(changed), lists))
      const packed = writer.pack(commit, address => owner.stateOf(address))
      bytes += packed.length
      await owner.append(commit)
      await replica.append(commitForm.unpack(packed).whole(address => replica.stateOf(address), LOG))
      assert.deepEqual(plainRead(replica, ADDRESS), { record: plainRecord(job.record!) })
    }
    assert.ok(bytes < 2_000 * steps.length, `${bytes} bytes for ${steps.length} commits`)
    copyJournal(join(path, 'replica'), join(path, 'crashed'))
    replica.close()
    for (const name of ['replica', 'crashed']) {
      const journal = openJournal({ path: join(path, name), readOnly: true })
      assert.deepEqual(plainRead(journal, ADDRESS), { record: plainRecord(job.record!) })
      journal.close()
    }
  })
  await fc.assert(property, { seed: 1, numRuns: runs(5) })
})

test('changes of a damaged row fall back to the snapshot', async t => {
  const path = directoryFor(t)
  const job = new Job()
  const journal = openForTest(join(path, 'data'), { limits: { backlogSegmentsMax: 5, walBytesMax: 1 } })
  for (let seq = 1; seq <= 6; seq++) await journal.append(job.commit(finish(0, `output ${seq}.`), seq === 3))
  assert.ok(journal.backlog().bytes < 500, `${journal.backlog().bytes} bytes of a commit`)
  copyJournal(join(path, 'data'), join(path, 'copy'))
  journal.close()
  flipEvery(join(path, 'copy', 'journal.db'), Buffer.from('output 5.'))
  const copy = openForTest(join(path, 'copy'), { onDamage: () => {} })
  for (const isMaterialized of [false, true]) {
    if (isMaterialized) copy.materialize()
    const { record, stale } = copy.read(ADDRESS)!
    assert.deepEqual(
      [record.seq, plainRecord(record).invocations[0]!.tasks[0], stale?.seq],
      [3, done('output 3.'), 6],
    )
  }
  copy.close()
})

test('a replica refuses changes of items that its record lacks', () => {
  const [job, writer] = [new Job(), commitForm.writer()]
  writer.pack(job.commit())
  const { seq, state } = job.record!
  const logged = commitForm.unpack(writer.pack(job.commit(finish(50, 1)), () => ({ seq, state })))
  const lists = () => ({ invocations: [invocation('each', 40)], children: [] })
  assert.throws(() => logged.whole(() => ({ seq, state, lists }), LOG), LogMismatchError)
})
