/** Actors with hundreds of tasks: what a commit costs, and operations in the middle of their work. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, type TestContext, test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import type { Commit } from '#actors/model/commit.ts'
import { commitForm, restoreJournal } from '#journal/index.ts'
import { HASH_CHARS } from '#runtime/core/engine/step/calls/key-hashes.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { activity, createRuntime, defineWorkflow, each } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { until } from '#test/support/until.ts'

const COUNT = 200
const items = Array.from({ length: COUNT }, (_, index) => index)
const resultOf = (item: number) => `the result of item ${item}`
const results = items.map(resultOf)
const SILENT = { warn: () => {}, error: () => {} }
const directory = temporaryDirectory()
after(directory.remove)

/** Items from `stuckFrom` on never end. */
let stuckFrom = COUNT
const run = ({ input }: { input: number }) =>
  input < stuckFrom ? Promise.resolve(resultOf(input)) : new Promise<string>(() => {})
const work = activity(run)
const queued = activity(run, { queue: 'q' })

const KINDS = ['each', 'queued', 'all'] as const
type Kind = (typeof KINDS)[number]

const job = defineWorkflow({
  type: 'job',
  version: '1',
  actors: {
    work,
    eachWork: each(work, { concurrency: 4 }),
    eachQueued: each(queued, { concurrency: COUNT }),
  },
  *run({ work, eachWork, eachQueued, all }, kind: Kind) {
    if (kind === 'all') return yield* all(items.map(work))
    const settled = yield* (kind === 'each' ? eachWork : eachQueued)(items)
    return settled.map(one => (one.status === 'fulfilled' ? one.value : one.reason))
  },
})

async function runtimeIn(t: TestContext, path: string, commitCommandsMax = 8): Promise<EmbeddedRuntime> {
  const runtime = await createRuntime({
    actors: [job],
    path,
    limits: { commitCommandsMax },
    logger: SILENT,
  })
  t.after(() => runtime.stop())
  return runtime as EmbeddedRuntime
}

/** The bytes of each commit in the log of a cluster. */
async function logBytes(commits: readonly Commit[]): Promise<number[]> {
  const [journal, writer] = [new MemoryJournal(), commitForm.writer()]
  const bytes: number[] = []
  for (const commit of commits) {
    bytes.push(writer.pack(commit, address => journal.stateOf(address)).length)
    await journal.append(commit)
  }
  return bytes
}

for (const kind of KINDS)
  test(`${kind}: a commit of one result writes and dispatches only what has changed`, async t => {
    const runtime = await runtimeIn(t, join(directory.path, `commits-${kind}`), 1)
    const append = t.mock.method(runtime.shard.journal, 'append')
    const source = t.mock.method(runtime.bindings.current('job').logic, 'source')
    stuckFrom = COUNT
    await runtime.actor(job, 'j').start(kind)
    assert.deepEqual(await runtime.actor(job, 'j').output(), results)
    const bytes = await logBytes(append.mock.calls.map(call => call.arguments[0]))
    const median = bytes.sort((one, other) => one - other)[bytes.length >> 1]!
    // For its idempotency keys, a record has a hash of each of the last calls, up to 256 of them.
    const hashBytes = kind === 'all' ? COUNT * HASH_CHARS : 0
    assert.ok(median < 1_000 + hashBytes, `${median} bytes for a commit`)
    assert.ok(source.mock.callCount() < 25 * COUNT, `${source.mock.callCount()} invocations were looked at`)
  })

/** Starts a job, and waits until it has the results of the first half of its items. */
async function halfDone(runtime: EmbeddedRuntime, kind: Kind): Promise<void> {
  stuckFrom = COUNT / 2
  await runtime.actor(job, 'j').start(kind)
  const applied = () =>
    runtime.shard.journal.entries('job/j', 0, 1_000).filter(one => one.command.kind === 'result')
  await until(async () => applied().length === COUNT / 2 || undefined)
  stuckFrom = COUNT
}

for (const kind of KINDS)
  test(`${kind}: continues after a crash, in a fork and after a reset`, async t => {
    const runtime = await runtimeIn(t, join(directory.path, `crash-${kind}`))
    await halfDone(runtime, kind)
    runtime.restart()
    const handle = runtime.actor(job, 'j')
    assert.deepEqual(await handle.output(), results)
    await handle.fork('copy', { atSeq: 90, rerun: true })
    await handle.reset({ toSeq: 90, reason: 'again', rerun: true })
    for (const key of ['j', 'copy']) assert.deepEqual(await runtime.actor(job, key).output(), results)
    assert.deepEqual(verifyJournal(runtime.shard.journal, runtime.bindings, limits).differences, [])
  })

test('a backup in the middle of an each continues, and an erasure leaves none of its results', async t => {
  const [data, backup, restored] = ['data', 'backup', 'restored'].map(name => join(directory.path, name))
  const runtime = await runtimeIn(t, data!)
  await halfDone(runtime, 'each')
  await runtime.backup(backup!)
  await runtime.actor(job, 'j').erase()
  assert.deepEqual(filesWith(data!, resultOf(99)), [])
  await restoreJournal(backup!, restored!)
  assert.deepEqual(await (await runtimeIn(t, restored!)).actor(job, 'j').output(), results)
})
