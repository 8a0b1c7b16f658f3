import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { limits } from '#actors/limits/limits.ts'
import { defineWorkflow, step } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { ALL, eventsUntilEndContract, importing, pagesIn } from '#test/contracts/events-until-end.contract.ts'
import { engineFixture, historyOf, listeningLogger } from '#test/support/engine-fixture.ts'

const PAST_RETENTION_MS = 3_600_000 + 2 * limits.retentionSweepMs

test("events with until: 'done' of an embedded runtime", t => eventsUntilEndContract(t))

test('a reader that is busy until retention has deleted the run still gets its last events', async () => {
  await using rt = await engineFixture([importing])
  const run = rt.actor(importing, 'i-1')
  await run.start()
  const pages = await pagesIn(run.events(ALL), async () => {
    await run.send({ type: 'END' })
    await rt.advance(PAST_RETENTION_MS)
    assert.equal(await run.getSnapshot(), undefined)
  })
  assert.deepEqual(pages, [1, 2, 3])
})

test('a reader whose last page was deleted gets an error instead of an early end', async () => {
  await using rt = await engineFixture([importing], { pageRowsMax: 1 })
  const run = rt.actor(importing, 'i-1')
  await run.start()
  await run.send({ type: 'END' })
  await assert.rejects(
    pagesIn(run.events(ALL), () => rt.advance(PAST_RETENTION_MS)),
    { code: 'NotFound', message: /deleted by retention/ },
  )
})

test('the signal ends the stream of a run that goes on', async () => {
  await using rt = await engineFixture([importing])
  const run = rt.actor(importing, 'i-1')
  await run.start()
  const leaving = new AbortController()
  assert.deepEqual(
    await pagesIn(run.events({ ...ALL, signal: leaving.signal }), async () => leaving.abort()),
    [1],
  )
})

test("an 'until' other than 'done' is refused", async () => {
  await using rt = await engineFixture([importing])
  assert.throws(() => rt.actor(importing, 'i-1').events({ until: 'ended' as 'done' }), {
    code: 'InvalidEvent',
    message: /'until' to be 'done', found 'ended'/,
  })
})

test('the stream of a child ends with the child', async () => {
  const parent = defineWorkflow({
    type: 'parent',
    version: '1',
    events: { NEVER: z.object({}) },
    actors: { importing },
    *run({ importing, receive }) {
      yield* importing()
      yield* receive('NEVER')
    },
  })
  await using rt = await engineFixture([parent])
  await rt.actor(parent, 'p-1').start()
  const child = rt.actor(parent, 'p-1').child(importing, 'importing')
  assert.deepEqual(await pagesIn(child.events(ALL), () => child.send({ type: 'END' })), [1, 2, 3])
})

/** Publishes an event for each page, and then writes more entries without events than `keep` keeps. */
const pruned = defineWorkflow({
  type: 'pruned',
  version: '1',
  keep: { entries: 10 },
  types: { emitted: {} as { type: 'progress'; page: number } },
  *run({ emit, sleep }, pages: number) {
    for (let page = 1; page <= pages + 30; page++) {
      if (page <= pages) emit({ type: 'progress', page })
      yield* sleep('1s')
    }
  },
})

for (const [lag, pages] of [
  ['a few', 40],
  ['more than eventsWaitingMax', 90],
] as const)
  test(`a reader that lags by ${lag} events gets those that keep has pruned`, async () => {
    await using rt = await engineFixture([pruned], { eventsWaitingMax: 50 })
    const run = rt.actor(pruned, 'p-1')
    await run.start(pages)
    const read = await pagesIn(run.events(ALL), async () => {
      await rt.advance('1d')
      assert.ok((await historyOf(run))[0]!.seq > pages)
    })
    assert.deepEqual(
      read,
      Array.from({ length: pages }, (_, index) => index + 1),
    )
  })

for (const [where, pageRowsMax] of [
  ['one page', 100],
  ['several pages', 1],
] as const)
  test(`a reader gets no event of the next run under a reopened key, with a history of ${where}`, async () => {
    const job = defineWorkflow({
      type: 'job',
      version: '1',
      reopen: 'ended',
      types: { emitted: {} as { type: 'progress'; page: number } },
      *run({ emit, sleep }, first: number) {
        for (let page = first; page < first + 3; page++) {
          emit({ type: 'progress', page })
          yield* sleep('1s')
        }
      },
    })
    await using rt = await engineFixture([job], { pageRowsMax })
    const run = rt.actor(job, 'j-1')
    await run.start(1)
    const pages = await pagesIn(run.events(ALL), async () => {
      await rt.advance('1m')
      await run.start(101)
      await rt.advance('1m')
    })
    assert.deepEqual(pages, [1, 2, 3])
  })

/** Each event of its activity fills the buffer of an HTTP response, so the server waits for the reader. */
const answer = defineWorkflow({
  type: 'answer',
  version: '1',
  reopen: 'ended',
  *run(_, user: string) {
    const chunk = { type: 'chunk', user, text: 'x'.repeat(100_000) }
    for (let count = 0; count < 8; count++) yield* step('write', ({ emit }) => emit(chunk))
  },
})

async function usersInSlowResponse(users: string[], eventsWaitingMax: number) {
  await using rt = await engineFixture([answer], { eventsWaitingMax })
  const response = await rt.fetch(new Request('http://localhost/actors/answer/a-1/events?after=0&until=done'))
  for (const user of users) {
    await rt.advance('1s')
    await rt.actor(answer, 'a-1').start(user)
    await rt.advance('1s')
  }
  return (await response.text()).match(/ann|bob|event: end/g)
}

const ANSWER_TO_ANN = [...Array.from({ length: 8 }, () => 'ann'), 'event: end']

test("a slow HTTP reader gets no event of the next run's activity", async () => {
  assert.deepEqual(await usersInSlowResponse(['ann', 'bob'], limits.eventsWaitingMax), ANSWER_TO_ANN)
})

test("an HTTP reader that lags by more than eventsWaitingMax gets all events of its run's activity", async () => {
  assert.deepEqual(await usersInSlowResponse(['ann'], 5), ANSWER_TO_ANN)
})

test('a slow reader gets no event of a new actor that has the key of its erased run', async () => {
  await using rt = await engineFixture([importing])
  const run = rt.actor(importing, 'i-1')
  const reader = pagesIn(run.events(ALL), async () => {
    await run.send({ type: 'END' })
    await run.erase()
    await run.start()
    await run.send({ type: 'END' })
    await rt.advance('1s')
  })
  await rt.advance('1s')
  await run.start()
  assert.deepEqual(await reader, [1, 2, 3])
})

const job = defineWorkflow({
  type: 'job',
  version: '1',
  types: { emitted: {} as { type: 'progress'; page: number } },
  *run({ emit, sleep }, pages: number[]) {
    for (const page of pages) {
      emit({ type: 'progress', page })
      yield* sleep('1s')
    }
  },
})

for (const [length, newPages] of [
  ['as long', [101, 102, 103, 104]],
  ['shorter', [101, 102, 103]],
] as const)
  test(`a reader of an erased run's history gets an error if a new run that is ${length} has the key`, async () => {
    await using rt = await engineFixture([job], { pageRowsMax: 1 })
    const run = rt.actor(job, 'j-1')
    await run.start([1, 2, 3, 4])
    await rt.advance('1m')
    const pages: number[] = []
    const read = async () => {
      for await (const { event } of run.events(ALL)) {
        pages.push(event.page)
        if (pages.length > 1) continue
        await run.erase()
        await run.start([...newPages])
        await rt.advance('1m')
      }
    }
    await assert.rejects(read, { code: 'NotFound', message: /another actor has its key/ })
    assert.deepEqual(
      pages.filter(page => page > 100),
      [],
    )
  })

test('an HTTP reader that falls too far behind a run that goes on gets an error', async () => {
  const endless = defineWorkflow({
    type: 'endless',
    version: '1',
    types: { emitted: {} as { type: 'chunk'; text: string } },
    *run({ emit, sleep }) {
      for (;;) {
        emit({ type: 'chunk', text: 'x'.repeat(20_000) })
        yield* sleep('1s')
      }
    },
  })
  await using rt = await engineFixture([endless], { eventsWaitingMax: 5 })
  await rt.actor(endless, 'e-1').start()
  const response = await rt.fetch(
    new Request('http://localhost/actors/endless/e-1/events?after=0&until=done'),
  )
  for (let second = 0; second < 30; second++) await rt.advance('1s')
  assert.match(await response.text(), /event: failed\ndata: .*Overloaded/)
})

test('the log names a missing actor for which a reader waits, unless the actor is started soon', async () => {
  const logger = listeningLogger()
  await using rt = new VirtualTimeRuntime({ actors: [importing], logger })
  const [soon, late] = [rt.actor(importing, 'soon'), rt.actor(importing, 'late')]
  const readers = [soon, late].map(run => pagesIn(run.events(ALL), () => run.send({ type: 'END' })))
  await rt.advance('1s')
  await soon.start()
  await rt.advance('1m')
  assert.equal(logger.logged.filter(line => /waiting for an actor that does not exist/.test(line)).length, 1)
  await late.start()
  assert.deepEqual(await Promise.all(readers), [
    [1, 2, 3],
    [1, 2, 3],
  ])
})
