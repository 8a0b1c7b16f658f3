/** The bytes allocated for a step do not grow with the steps, children, items or events that an actor has. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { GCProfiler, getHeapStatistics } from 'node:v8'
import { activity, createRuntime, defineWorkflow, each } from '#runtime/index.ts'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { parent } from '#test/support/parent-machine.ts'

const range = (length: number) => Array.from({ length }, (_, index) => index)
const work = activity(async ({ input }: { input: number }) => `${input}`.padEnd(200, '.'))

const job = defineWorkflow({
  type: 'job',
  version: '1',
  types: { events: {} as { type: 'ITEM'; index: number } | { type: 'GO' } },
  actors: { work, items: each(work, { concurrency: 50 }) },
  *run({ work, items, all, receive }, { kind, count }: { kind: string; count: number }) {
    if (kind === 'sequence') for (const index of range(count)) yield* work(index)
    if (kind === 'all') yield* all(range(count).map(work))
    if (kind === 'each') yield* items(range(count))
    if (kind !== 'mailbox') return
    yield* receive('GO')
    for (const _ of range(count)) yield* receive('ITEM')
  },
})

const directory = temporaryDirectory()
const runtime = await createRuntime({
  actors: [job, parent],
  path: directory.path,
  limits: { actorChildrenMax: 10_000 },
  // A sample replays an actor at some time, and would count as the allocation of steps.
  verify: false,
})
after(() => runtime.stop())
let keys = 0

async function run(kind: string, count: number): Promise<void> {
  if (kind === 'children') {
    const handle = runtime.actor(parent, `${keys++}`)
    await Promise.all(range(count).map(index => handle.send({ type: 'START', index })))
    return
  }
  const handle = runtime.actor(job, `${keys++}`)
  await handle.start({ kind, count })
  if (kind === 'mailbox') {
    await Promise.all(range(count).map(index => handle.send({ type: 'ITEM', index })))
    await handle.send({ type: 'GO' })
  }
  await handle.output({ timeoutMs: '10m' })
}

/** On the heap of this thread, and in its buffers. */
async function allocated(task: () => Promise<void>): Promise<number> {
  const { allocUnsafeSlow, concat } = Buffer
  let bytes = -getHeapStatistics().used_heap_size
  const counted = <Made extends Buffer>(buffer: Made) => {
    bytes += buffer.length
    return buffer
  }
  Buffer.allocUnsafeSlow = size => counted(allocUnsafeSlow(size))
  Buffer.concat = (list, length) => counted(concat(list, length))
  const profiler = new GCProfiler()
  profiler.start()
  await task().finally(() => Object.assign(Buffer, { allocUnsafeSlow, concat }))
  bytes += getHeapStatistics().used_heap_size
  for (const { beforeGC, afterGC } of profiler.stop().statistics)
    bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
  return bytes
}

// A mailbox and an `each` are at their limits.
const LARGE = {
  all: isSoak ? 10_000 : 3_000,
  children: isSoak ? 10_000 : 3_000,
  mailbox: 999,
  each: 1_000,
  sequence: isSoak ? 10_000 : 2_000,
}

for (const [kind, count] of Object.entries(LARGE))
  test(`${kind}: a step among ${count} allocates at most twice as much as one among 100`, async t => {
    for (const _ of range(3)) await run(kind, 100)
    const few = Math.round((await allocated(() => run(kind, 100))) / 100)
    const many = Math.round((await allocated(() => run(kind, count))) / count)
    t.diagnostic(`${few} bytes, then ${many}`)
    assert.ok(many <= 2 * few, `${few} bytes, then ${many}`)
  })
