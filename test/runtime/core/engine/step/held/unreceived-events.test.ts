/** Events that a workflow leaves at its end are logged, counted and shown in its history. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { timelineOf } from '#runtime/core/views/timeline.ts'
import { defineWorkflow } from '#runtime/index.ts'
import { entryLine, historyLine } from '#runtime/tools/cli/output/history.ts'
import {
  assertReplays,
  engineFixture,
  entriesAt,
  historyOf,
  listeningLogger,
} from '#test/support/engine-fixture.ts'
import { Scrape } from '#test/support/prometheus-text.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { startOld } from '#test/support/versioned-orders.ts'

type Event = { type: 'EDIT'; text: string } | { type: 'CLOSE' } | { type: 'FAIL' }
const types = { events: {} as Event }
const edit = (text: string) => ({ type: 'EDIT', text }) as const
const warningsIn = (logged: readonly string[]) => logged.filter(line => line.includes('had not received'))

const document = defineWorkflow({
  type: 'document',
  version: '1',
  types,
  *run({ receive }) {
    if ((yield* receive(['CLOSE', 'FAIL'])).type === 'FAIL') throw new Error('failed')
  },
})

for (const end of ['CLOSE', 'FAIL', 'cancel', 'terminate'] as const)
  test(`a workflow that ends by ${end} reports its mailbox and its delayed events, once`, async () => {
    const logger = listeningLogger()
    await using runtime = await engineFixture([document], {}, logger)
    const actor = runtime.actor(document, 'd')
    await actor.start()
    await actor.send(edit('first'))
    await actor.send(edit('later'), { delayMs: '1h' })
    await actor.send(edit('due'), { delayMs: '1s' })
    await runtime.advance('1m')
    await runtime.crash()
    if (end === 'cancel' || end === 'terminate') await actor[end]('enough')
    else await actor.send({ type: end })
    await assert.rejects(actor.ask(edit('after the end')), { code: 'NotHandled', message: /has ended/ })
    await runtime.crash()
    assertReplays(runtime)
    assert.deepEqual(
      (await historyOf(actor)).flatMap(({ unreceived }) => unreceived ?? []),
      ['first', 'due', 'later'].map(edit),
    )
    assert.equal(warningsIn(logger.logged).length, 1)
  })

test('a call without a reply, an event that a stopped all has matched, and the events of a child are reported', async () => {
  const parent = defineWorkflow({
    type: 'parent',
    types,
    actors: { document },
    *run({ document, all, race, receive }) {
      yield* race({ both: all([receive('EDIT'), document()]), closed: receive('CLOSE') })
    },
  })
  await using runtime = await engineFixture([parent])
  const actor = runtime.actor(parent, 'p')
  await actor.start()
  await actor.child(document, 'document').send(edit('for the child'))
  await actor.send(edit('matched'))
  const refused = assert.rejects(actor.call(edit('called')), { code: 'NotHandled' })
  await runtime.advance(1)
  await actor.send({ type: 'CLOSE' })
  await refused
  assert.deepEqual(entriesAt(runtime, 'parent/p').at(-1)?.unreceived, [edit('matched'), edit('called')])
  assert.deepEqual(entriesAt(runtime, 'parent/p/document').at(-1)?.unreceived, [edit('for the child')])
})

test('events that are received, also after a delay or after continueAsNew, are not reported', async () => {
  const rounds = defineWorkflow({
    type: 'rounds',
    types,
    *run({ receive, continueAsNew }, isLast: boolean) {
      yield* receive(isLast ? 'EDIT' : 'CLOSE')
      yield* isLast ? receive('FAIL') : continueAsNew(true)
    },
  })
  const logger = listeningLogger()
  await using runtime = await engineFixture([rounds], {}, logger)
  const actor = runtime.actor(rounds, 'r')
  await actor.start(false)
  await actor.send(edit('early'))
  await actor.send({ type: 'FAIL' }, { delayMs: '1s' })
  await actor.send({ type: 'CLOSE' })
  await runtime.advance('1m')
  await actor.output()
  assert.ok(entriesAt(runtime, 'rounds/r').every(({ unreceived }) => unreceived === undefined))
  assert.deepEqual(warningsIn(logger.logged), [])
})

test('the history and the timeline show them, and of large events their types', async () => {
  await using runtime = await engineFixture([document])
  const actor = runtime.actor(document, 'd')
  await actor.start()
  for (const text of ['x'.repeat(100_000), 'small']) await actor.send(edit(text))
  await actor.send({ type: 'CLOSE' })
  const last = entriesAt(runtime, 'document/d').at(-1)!
  const left = [{ type: 'EDIT' }, edit('small')]
  assert.match(entryLine(last, 120), /CLOSE {2}\(not received: EDIT ×2\)$/)
  assert.deepEqual(historyLine(last).unreceived, left)
  const { shard, bindings } = runtime.engine
  const { clock } = runtime
  const { rows } = await timelineOf(
    { address: 'document/d' },
    { journal: () => shard.journal, bindings, clock, limits },
  )
  assert.deepEqual(
    rows.filter(({ status }) => status === 'unreceived').map(({ input }) => input),
    left,
  )
})

test('a metric counts them by the type of the workflow', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-unreceived-'))
  t.after(() => rmSync(path, { recursive: true }))
  await using runtime = await createRuntime({
    actors: [document],
    path,
    logger: listeningLogger(),
    metrics: true,
  })
  const actor = runtime.actor(document, 'd')
  await actor.start()
  for (const event of [edit('a'), edit('b'), { type: 'CLOSE' } as const]) await actor.send(event)
  const scrape = new Scrape(await runtime.metrics())
  assert.deepEqual(scrape.byLabels('perdure_unreceived_events_total', 'type'), { document: 2 })
})

test('an upgrade whose new version ends at once reports them', async () => {
  const retired = defineWorkflow({
    type: 'document',
    version: '2',
    types,
    previous: [document],
    migrate: () => undefined,
    *run({ receive }) {
      yield* receive('CLOSE', { timeoutMs: 0 })
    },
  })
  await using runtime = await engineFixture([retired])
  await startOld(runtime, 'document/d', undefined)
  const actor = runtime.actor(retired, 'd')
  await actor.send(edit('early'))
  await actor.upgrade()
  assert.deepEqual(entriesAt(runtime, 'document/d').at(-1)?.unreceived, [edit('early')])
})
