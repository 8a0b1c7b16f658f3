import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { activity, defineWorkflow, ref, type Step } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import {
  assertReplays,
  deadLetters,
  engineFixture,
  listeningLogger,
  retryFailed,
  suspendedBy,
} from '#test/support/engine-fixture.ts'

const LIMIT = 20_000
const PAGE = 'x'.repeat(3_000)

/** Gives up a workflow that is suspended because its record is full. */
async function giveUp(
  rt: VirtualTimeRuntime,
  handle: { id: string; release(options: { drop: true }): Promise<unknown> },
) {
  assert.match(suspendedBy(rt, handle.id) ?? '', /its record is full/)
  await handle.release({ drop: true })
  await rt.advance('1m')
}

/** Fills its record by results, timers or events, in a `try` block or in the `finally` block. */
async function filled(
  t: TestContext,
  how: 'results' | 'timers' | 'events' | 'clean-up' | 'endless clean-up',
) {
  const unlocked: number[] = []
  const exporter = defineWorkflow({
    type: 'export',
    types: { events: {} as { type: 'PAGE' | 'OTHER'; page: string } },
    actors: {
      load: activity(async () => PAGE),
      unlock: activity(async ({ input }: { input: number }) => void unlocked.push(input)),
    },
    *run({ load, unlock, shield, sleep, receive }) {
      let pages = 0
      try {
        for (; pages < 6; pages++) yield* load()
        for (; how === 'results'; pages++) yield* shield(load())
        while (how === 'timers') yield* sleep(1)
        for (; how === 'events'; pages++) yield* receive('PAGE')
      } finally {
        if (how === 'clean-up') yield* load()
        while (how === 'endless clean-up') yield* load()
        yield* unlock(pages)
      }
    },
  })
  const logger = listeningLogger()
  const rt = await engineFixture([exporter], { recordBytesMax: LIMIT }, logger)
  t.after(() => rt.stop())
  const handle = rt.actor(exporter, 'e')
  await handle.start()
  await rt.advance(1_000)
  const failure = () =>
    assert.rejects(handle.output(), /its record has \d+ bytes, at most 20000 .*continueAsNew/)
  return { rt, handle, unlocked, logged: logger.logged, failure }
}

for (const [how, pages] of [
  ['results', 8],
  ['timers', 6],
  ['clean-up', 6],
] as const)
  test(`a workflow that fills its record by ${how} is warned, keeps its last result, and cleans up and fails when it is given up`, async t => {
    const { rt, handle, unlocked, logged, failure } = await filled(t, how)
    await giveUp(rt, handle)
    await failure()
    assert.deepEqual(unlocked, [pages])
    assert.match(
      logged.join('\n'),
      /^a workflow has filled half of its record.*\n.*suspended.*\nan actor ended with an error$/,
    )
    assert.deepEqual(deadLetters(rt), [])
    assert.deepEqual(await retryFailed(rt, 'export'), { applied: 0, failed: 1 })
    assertReplays(rt)
  })

test('a task that is in its finally block when the record fills finishes that block', async () => {
  let unlocks = 0
  const exporter = defineWorkflow({
    type: 'export',
    actors: { load: activity(async () => PAGE.repeat(7)), unlock: activity(async () => void unlocks++) },
    *run({ load, unlock, begin, sleep }) {
      yield* begin(function* () {
        try {
          yield* sleep(1)
        } finally {
          yield* load()
          yield* sleep('1s')
          yield* unlock()
        }
      })
      yield* sleep('1d')
    },
  })
  await using rt = await engineFixture([exporter], { recordBytesMax: LIMIT }, listeningLogger())
  const handle = rt.actor(exporter, 'e')
  await handle.start()
  await rt.advance('1m')
  await giveUp(rt, handle)
  assert.deepEqual([(await handle.getSnapshot())?.status, unlocks], ['error', 1])
  assertReplays(rt)
})

test('an event that would only wait in a full record is refused, and one that is received suspends the workflow', async t => {
  const { rt, handle, unlocked, failure } = await filled(t, 'events')
  await assert.rejects(handle.send({ type: 'OTHER', page: PAGE }), /its record has/)
  await rt.crash()
  await handle.send({ type: 'PAGE', page: PAGE })
  await rt.advance(0)
  await giveUp(rt, handle)
  await failure()
  assert.deepEqual(unlocked, [7])
  await handle.send({ type: 'PAGE', page: PAGE })
  assertReplays(rt)
})

test('a workflow whose mailbox has filled its record to the last byte can be canceled', async t => {
  const { rt, handle, unlocked } = await filled(t, 'events')
  for (let length = 2_048; length >= 1; length /= 2)
    await handle.send({ type: 'OTHER', page: 'x'.repeat(length) }).catch(() => {})
  await handle.cancel('a test')
  assert.equal((await handle.waitFor('done')).status, 'stopped')
  assert.deepEqual(unlocked, [6])
  assertReplays(rt)
})

test('a workflow whose mailbox has filled its state can be canceled', async () => {
  let unlocks = 0
  const holder = defineWorkflow({
    type: 'holder',
    types: { events: {} as { type: 'OTHER'; page: string } },
    actors: { unlock: activity(async () => void unlocks++) },
    *run({ unlock, sleep }) {
      try {
        yield* sleep('1d')
      } finally {
        yield* unlock()
      }
    },
  })
  await using rt = await engineFixture([holder], { stateBytesMax: 3_000 })
  const handle = rt.actor(holder, 'h')
  await handle.start()
  for (let length = 2_048; length >= 1; length /= 2)
    await handle.send({ type: 'OTHER', page: 'x'.repeat(length) }).catch(() => {})
  await handle.cancel('a test')
  assert.equal((await handle.waitFor('done')).status, 'stopped')
  assert.equal(unlocks, 1)
  assertReplays(rt)
})

test('a clean-up that never ends fails when it has used up the reserve', async t => {
  const { rt, handle } = await filled(t, 'endless clean-up')
  await giveUp(rt, handle)
  await assert.rejects(handle.output(), /its record with the cleanup has \d+ bytes, at most 52768 /)
  assertReplays(rt)
})

for (const [stop, by, status] of [
  ['a full record', 'results', 'error'],
  ['a cancellation', 'results', 'stopped'],
  ['a cancellation', 'a timer', 'stopped'],
] as const)
  test(`a clean-up after ${stop} that outgrows the reserve by ${by} is reported, and a retry with a higher limit finishes it`, async () => {
    const done: string[] = []
    const exporter = defineWorkflow({
      type: 'export',
      actors: {
        load: activity(async (_: { input: string }) => PAGE),
        undo: activity(async ({ input }: { input: string }) => done.push(input) && PAGE),
      },
      *run({ load, undo, sleep, sendTo }) {
        try {
          try {
            while (stop === 'a full record') yield* load('')
            yield* sleep('1d')
          } finally {
            if (by === 'a timer') {
              yield* sleep(1)
              yield* load(PAGE.repeat(20))
            }
            for (let page = 0; page < 20; page++) yield* undo(`page ${page}`)
          }
        } finally {
          sendTo(ref('lock', 'l'), { type: 'UNLOCK' })
        }
      },
    })
    const lock = defineWorkflow({
      type: 'lock',
      types: { events: {} as { type: 'UNLOCK' } },
      *run({ receive }) {
        yield* receive('UNLOCK')
      },
    })
    const reported: string[] = []
    const logger = listeningLogger()
    await using rt = new VirtualTimeRuntime({
      actors: [exporter, lock],
      limits: { recordBytesMax: LIMIT },
      logger,
      onActorError: ({ error }) => void reported.push(error.message),
    })
    const handle = rt.actor(exporter, 'e')
    await rt.actor(lock, 'l').start()
    await handle.start()
    if (stop === 'a cancellation') await handle.cancel('a test')
    await rt.advance(1_000)
    if (stop === 'a full record') await giveUp(rt, handle)
    assert.match(reported.at(-1)!, /finally blocks have not finished: raise limits.recordBytesMax, and retry/)
    assert.ok(logger.logged.includes("an actor's code failed: its state is unchanged"))
    assert.ok(done.length < 20)

    Object.assign(rt.engine.service.limits, { recordBytesMax: 10 * LIMIT })
    if (by === 'a timer') await rt.deadLetters.retry(deadLetters(rt)[0]!.id)
    else assert.deepEqual(await retryFailed(rt, 'export'), { applied: 1, failed: 0 })
    await rt.advance(1_000)
    assert.deepEqual(
      done,
      Array.from({ length: 20 }, (_, page) => `page ${page}`),
    )
    assert.equal((await handle.getSnapshot())?.status, status)
    assert.equal((await rt.actor(lock, 'l').getSnapshot())?.status, 'done')
    assertReplays(rt)
  })

/** Another actor sends that many events in one step, so all of them are queued before the operation that suspends the workflow. */
async function flooded(
  t: TestContext,
  events: number,
  page: string,
  restartsAfter = Number.POSITIVE_INFINITY,
) {
  let unlocks = 0
  const collector = defineWorkflow({
    type: 'collector',
    types: { events: {} as { type: 'PAGE'; page: string } },
    actors: { load: activity(async () => PAGE), unlock: activity(async () => void unlocks++) },
    *run({ load, unlock, receive, continueAsNew }) {
      let pages = 0
      try {
        for (; pages < restartsAfter; pages++) yield* receive('PAGE')
      } finally {
        if (pages < restartsAfter) {
          yield* load()
          yield* unlock()
        }
      }
      yield* continueAsNew(undefined)
    },
  })
  const source = defineWorkflow({
    type: 'source',
    *run({ sendTo, sleep }) {
      for (let sent = 0; sent < events; sent++) sendTo(ref('collector', 'c'), { type: 'PAGE', page })
      yield* sleep(1)
    },
  })
  const rt = await engineFixture([collector, source], { recordBytesMax: LIMIT })
  t.after(() => rt.stop())
  const handle = rt.actor(collector, 'c')
  await handle.start()
  await rt.actor(source, 's').start()
  await rt.advance(1_000)
  if (suspendedBy(rt, handle.id) !== undefined) await giveUp(rt, handle)
  assertReplays(rt)
  return [(await handle.getSnapshot())?.status, unlocks]
}

test('events that are queued when the record fills leave the clean-up its reserve', async t => {
  assert.deepEqual(await flooded(t, 200, 'x'.repeat(120)), ['error', 1])
})

test('a workflow that has continued as new since its record filled is not stopped', async t => {
  assert.deepEqual(await flooded(t, 8, PAGE, 8), ['active', 0])
})

for (const [room, length, expected] of [
  ['in its reserve', 10_000, /^10000$/],
  ['nowhere', 40_000, /its record has \d+ bytes/],
] as const)
  test(`a parent does not wait forever if a child that cleans up has room for its successor ${room}`, async t => {
    const child = defineWorkflow({
      type: 'part',
      *run({ sleep }, text: string) {
        try {
          if (text.length === 15_000) yield* sleep('1d')
          return text.length
        } finally {
          yield* sleep('1s')
        }
      },
    })
    const parent = defineWorkflow({
      type: 'whole',
      actors: { child },
      *run({ child, race, sleep, continueAsNew }, isFirst: boolean) {
        function* restart(): Step<void> {
          yield* sleep(1)
          yield* continueAsNew(false)
        }
        if (isFirst) yield* race({ child: child('x'.repeat(15_000)), restart: restart() })
        return yield* child('x'.repeat(length))
      },
    })
    const rt = await engineFixture([parent], { recordBytesMax: LIMIT }, listeningLogger())
    t.after(() => rt.stop())
    const handle = rt.actor(parent, 'w')
    await handle.start(true)
    await rt.advance('1m')
    assert.notEqual((await handle.getSnapshot())?.status, 'active')
    assert.match(await handle.output().then(String, ({ message }) => message), expected)
    assertReplays(rt)
  })
