/** `receive` with `where` and `until`. The workflow model has them in joins, tasks and stops. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow, type Step, type WorkflowSteps } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { retryAll } from '#test/support/retry-fixture.ts'

type Scan = { type: 'SCAN'; place: string }
type Steps = WorkflowSteps<{ work: typeof work }, undefined, Scan, undefined, Scan>

const work = activity(async () => {}, { retry: { attempts: 1 } })
const HOUR = 3_600_000

async function started(body: (steps: Steps) => Step<unknown>, doWork = async () => {}) {
  const parcel = defineWorkflow({
    type: 'parcel',
    version: '1',
    actors: { work },
    types: { events: {} as Scan },
    *run(steps) {
      return yield* body(steps as unknown as Steps)
    },
  })
  const logger = { warn() {}, error() {} }
  const runtime = await createTestRuntime({ actors: [parcel], logger, activities: { work: doWork } })
  const at = (key: string) => runtime.actor(parcel, key)
  const scan = (place: string, key = 'p') => at(key).send({ type: 'SCAN', place })
  await at('p')
    .start(undefined)
    .catch(error => runtime.stop().then(() => Promise.reject(error)))
  return { runtime, parcel, at, scan, [Symbol.asyncDispose]: () => runtime.stop() }
}

test('other events stay in the mailbox, and are tested again when variables have changed', async () => {
  for (const crashes of [false, true]) {
    await using run = await started(function* ({ receive, begin }) {
      let wanted = 'nothing'
      const task = yield* begin(receive('SCAN', { where: ({ place }) => place === wanted }))
      const door = yield* receive('SCAN', { where: ({ place }) => place === 'door' })
      wanted = 'van'
      return [door, yield* task, yield* receive('SCAN'), yield* receive('SCAN')].map(({ place }) => place)
    })
    for (const place of ['depot', 'van', 'street', 'door']) {
      if (crashes) await run.runtime.crash()
      await run.scan(place)
    }
    assert.deepEqual(await run.at('p').output(), ['door', 'van', 'depot', 'street'])
  }
})

test('a deadline ends the wait at its date, and afterwards only the mailbox is checked', async () => {
  await using run = await started(function* ({ receive, sleep }) {
    const until = new Date(Date.now() + 3 * HOUR)
    yield* sleep(HOUR)
    const door = yield* receive('SCAN', { where: ({ place }) => place === 'door', until })
    const later = [yield* receive('SCAN', { until }), yield* receive('SCAN', { until: new Date(0) })]
    // @ts-expect-error with a deadline there may be no event
    door satisfies Scan
    return [Date.now() - until.getTime(), door, ...later.map(one => one?.place)]
  })
  await run.runtime.advance(2 * HOUR)
  await run.scan('van')
  await run.runtime.crash()
  await run.runtime.advance(9 * HOUR)
  assert.deepEqual(await run.at('p').output(), [0, undefined, 'van', undefined])
})

test('a retry does not move a deadline', async () => {
  let calls = 0
  await using run = await started(
    function* ({ receive, all, work }) {
      const until = new Date(Date.now() + 3 * HOUR)
      yield* all([receive('SCAN', { until }), work(undefined)])
      return Date.now() - until.getTime()
    },
    async () => assert.ok(++calls > 1),
  )
  await run.runtime.advance(HOUR)
  await retryAll(run.runtime, run.parcel)
  await run.runtime.advance(9 * HOUR)
  assert.equal(await run.at('p').output(), 0)
})

test('a mailbox that is full of other events refuses more of those, and takes the right one', async () => {
  await using run = await started(({ receive }) =>
    receive('SCAN', { where: ({ place }) => place === 'door' }),
  )
  await Promise.all(Array.from({ length: 1_000 }, () => run.scan('van')))
  await assert.rejects(run.scan('van'), /mailbox is full .* not waiting for this 'SCAN'/)
  await run.scan('door')
  assert.deepEqual(await run.at('p').output(), { type: 'SCAN', place: 'door' })
})

test('changed code must accept the recorded event; a fork is compared under the key of its original', async () => {
  let places = ['door']
  await using run = await started(function* ({ receive, key }) {
    const where = ({ place }: Scan) => places.some(one => place === `${one} of ${key}`)
    return [yield* receive('SCAN', { where }), yield* receive('SCAN', { where })].map(({ place }) => place)
  })
  for (const place of ['van of p', 'door of p']) await run.scan(place)
  await run.at('p').fork('q')
  places = ['van']
  await run.runtime.crash()
  for (const key of ['p', 'q'])
    await assert.rejects(
      run.at(key).ask({ type: 'SCAN', place: `van of ${key}` }),
      /step 'receive' another input/,
    )
  places = ['van', 'door']
  await run.runtime.crash()
  for (const key of ['p', 'q']) await run.scan(`door of ${key}`, key)
  assert.deepEqual(await run.at('p').output(), ['door of p', 'van of p'])
  assert.deepEqual(await run.at('q').output(), ['door of p', 'door of q'])
})

test('a condition that throws or has an effect is a mistake that names its cause', async () => {
  const tools = ['random', 'emit', 'log', 'patched'].map(tool => `use ${tool}`)
  for (const text of [
    'not a function',
    'read only',
    'random values',
    ...tools,
    'a promise',
    'then refused',
  ]) {
    await using run = await started(function* ({ receive, emit, patched, log }) {
      let count = 0
      const conditions: Record<string, (event: Scan) => unknown> = {
        'not a function': event => (event as unknown as () => void)(),
        'read only': event => Object.assign(event, { place: '' }),
        'random values': () => Math.random(),
        'use random': () => crypto.randomUUID(),
        'use emit': emit,
        'use log': () => log.info('seen'),
        'use patched': () => patched('change'),
        'a promise': async () => true,
        'then refused': () => ++count === 1,
      }
      yield* receive('SCAN', { where: event => conditions[event.place]?.(event) as boolean })
    })
    await assert.rejects(
      run.at('p').ask({ type: 'SCAN', place: text }),
      new RegExp(`condition of 'receive'.*${text}`),
    )
  }
})

test('invalid options are named', async () => {
  for (const [options, message] of [
    [{ where: { place: 'door' } }, /a function as 'where'/],
    [{ until: 5 }, /a ZonedDateTime as 'until'/],
    [{ until: new Date(Number.NaN) }, /Invalid Date/],
    [{ until: new Date(0), timeoutMs: 1 }, /found both/],
  ] as const)
    await assert.rejects(
      started(({ receive }) => receive('SCAN', options as never)),
      message,
    )
})
