/** Work that repeats without end begins new traces: the ticks of a schedule, and the runs after `continueAsNew`. */
import assert from 'node:assert/strict'
import { after, beforeEach, type TestContext, test } from 'node:test'
import { context, propagation } from '@opentelemetry/api'
import { AsyncLocalStorageContextManager } from '@opentelemetry/context-async-hooks'
import {
  InMemorySpanExporter,
  type ReadableSpan,
  SimpleSpanProcessor,
  TracerProvider,
} from '@opentelemetry/sdk-trace'
import { limits } from '#actors/limits/limits.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { type AnyDefinition, calls, defineStore, defineWorkflow, ref, sleep, step } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

const exporter = new InMemorySpanExporter()
const tracer = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] }).getTracer(
  'test',
)
context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable())
after(() => context.disable())
beforeEach(() => exporter.reset())

async function tracedRuntime(t: TestContext, actors: AnyDefinition[]) {
  const { path, remove } = temporaryDirectory()
  const runtime = (await createRuntime({ actors, path, tracing: tracer })) as EmbeddedRuntime
  t.after(() => runtime.stop().finally(remove))
  return runtime
}

const traceOf = (span: ReadableSpan | undefined) => span!.spanContext().traceId
const linkedTraceOf = (span: ReadableSpan | undefined) => span!.links[0]!.context.traceId
const distinctTraces = (spans: ReadableSpan[]) => new Set(spans.map(traceOf)).size

/** Waits until `count` spans of that name have ended, and returns those. */
function ended(name: string, count: number) {
  return until(() => {
    const spans = exporter.getFinishedSpans().filter(span => span.name === name)
    return spans.length >= count ? spans.slice(0, count) : undefined
  })
}

const report = defineWorkflow({
  type: 'report',
  version: '1',
  *run(_tools, _input: { at: number }) {
    yield* step('query', () => {})
  },
})

test("each tick has its own trace, and so has the schedule's work for it", async t => {
  const runtime = await tracedRuntime(t, [report])
  await runtime.schedule('often', { cron: '* * * * * *', start: report, missed: 'last', input: {} })
  assert.equal(distinctTraces(await ended('run report/query', 2)), 2)
  assert.equal(distinctTraces(await ended('apply perdure:schedule/$timer', 2)), 2)
})

for (const overlap of ['allow', 'queue'] as const)
  test(`the ticks of a backfill have traces of their own, with overlap '${overlap}'`, async t => {
    const runtime = await tracedRuntime(t, [report])
    const schedule = await runtime.schedule('yearly', {
      cron: '0 3 1 1 *',
      start: report,
      missed: 'last',
      input: {},
      overlap,
    })
    await schedule.backfill(new Date('2020-01-01'), new Date('2022-06-01'))
    assert.equal(distinctTraces(await ended('run report/query', 3)), 3)
    const [start] = await ended('apply report/$start', 1)
    const [sent] = await ended('send report/$start', 1)
    assert.equal(start!.parentSpanContext, undefined)
    assert.equal(linkedTraceOf(start), traceOf(sent))
  })

test('each run after continueAsNew has its own trace with a link and the baggage, and replays', async t => {
  const tenants: unknown[] = []
  const poller = defineWorkflow({
    type: 'poller',
    version: '1',
    *run({ continueAsNew }, round: number) {
      yield* step('poll', () => void tenants.push(propagation.getActiveBaggage()?.getEntry('tenant')?.value))
      if (round < 3) return yield* continueAsNew(round + 1)
    },
  })
  // This workflow's last run keeps a timer, so its record has a context that the replay must reproduce.
  const sleeper = defineWorkflow({
    type: 'sleeper',
    version: '1',
    *run({ continueAsNew }, round: number) {
      yield* sleep(round === 1 ? 1 : '1d')
      return yield* continueAsNew(round + 1)
    },
  })
  const runtime = await tracedRuntime(t, [poller, sleeper])
  const baggage = propagation.createBaggage({ tenant: { value: 'acme' } })
  await context.with(propagation.setBaggage(context.active(), baggage), () =>
    runtime.actor(poller, 'p').start(1),
  )
  await runtime.actor(sleeper, 's').start(1)

  const polls = await ended('run poller/poll', 3)
  const continued = await ended('continue poller', 2)
  assert.equal(distinctTraces(polls), 3)
  assert.deepEqual(continued.map(traceOf), polls.slice(1).map(traceOf))
  assert.deepEqual(continued.map(linkedTraceOf), polls.slice(0, 2).map(traceOf))
  assert.deepEqual(tenants, ['acme', 'acme', 'acme'])

  const [lastRun] = await ended('continue sleeper', 1)
  await runtime.actor(poller, 'p').output()
  const { journal } = runtime.shard
  assert.ok(journal.read('sleeper/s')!.record.timers[0]!.trace!.includes(traceOf(lastRun)))
  assert.deepEqual(verifyJournal(journal, runtime.bindings, limits).differences, [])
})

test("a run's last message and its reply stay in the caller's trace, and the next run's message does not", async t => {
  const log = defineStore({
    type: 'log',
    version: '1',
    create: () => undefined,
    store: { context: {}, on: { OPENED: state => state, CLOSED: state => state } },
  })
  const logRef = ref<{ type: 'OPENED' | 'CLOSED' }>('log', 'l')
  const counter = defineWorkflow({
    type: 'counter',
    version: '1',
    types: { events: {} as { type: 'COUNT' } },
    *run({ continueAsNew, receive, reply, sendTo }, count: number) {
      if (count > 0) sendTo(logRef, { type: 'OPENED' })
      reply(yield* receive('COUNT'), count)
      sendTo(logRef, { type: 'CLOSED' })
      return yield* continueAsNew(count + 1)
    },
  })
  const visitor = defineWorkflow({
    type: 'visitor',
    version: '1',
    actors: { count: calls<{ type: 'COUNT' }, number>('counter') },
    *run({ count }) {
      yield* count({ key: 'c', event: { type: 'COUNT' } })
    },
  })
  const runtime = await tracedRuntime(t, [log, counter, visitor])
  await runtime.actor(counter, 'c').start(0)
  await runtime.actor(visitor, 'v').start()
  await runtime.actor(visitor, 'v').output()

  const traceOfFirst = async (name: string) => traceOf((await ended(name, 1))[0])
  const callersTrace = await traceOfFirst('apply visitor/$start')
  assert.equal(await traceOfFirst('apply visitor/$result'), callersTrace)
  assert.equal(await traceOfFirst('apply log/CLOSED'), callersTrace)
  assert.equal(await traceOfFirst('apply log/OPENED'), await traceOfFirst('continue counter'))
  assert.notEqual(await traceOfFirst('continue counter'), callersTrace)
})
