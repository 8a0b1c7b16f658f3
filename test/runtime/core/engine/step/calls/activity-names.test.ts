/** Activities and errors that are referred to by name or class: in replacements, workers, `queues` and `nonRetryable`. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { createMachine, fromPromise, setup } from 'xstate'
import {
  type ActivityOptions,
  activity,
  asks,
  createRuntime,
  createWorker,
  defineMachine,
  defineWorkflow,
  each,
  type RuntimeOptions,
} from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const nothing = async () => {}
const chargeCard = activity(nothing, { queue: 'payments' })
const parcel = setup({ actors: { printLabel: fromPromise(nothing) } }).createMachine({
  id: 'parcel',
  invoke: { src: 'printLabel' },
})
const before = defineWorkflow({
  type: 'order',
  version: '1',
  actors: { sendFax: activity(nothing) },
  *run() {},
})
const order = defineWorkflow({
  type: 'order',
  version: '2',
  previous: [before],
  actors: { chargeCard, parcel, notifyAll: each(activity(nothing)), stock: asks('stock', 'left') },
  *run() {},
})
/** Unlike a workflow, a machine has no inline steps, so all names of its activities are known. */
const checkout = defineMachine({
  machine: setup({ actors: { chargeCard, parcel, stock: asks('stock', 'left') } }).createMachine({
    id: 'checkout',
  }),
})
const inline = defineMachine({ machine: createMachine({ id: 'inline', invoke: { src: activity(nothing) } }) })

function logged() {
  const lines: string[] = []
  return { lines, warn: (_fields: object, message: string) => void lines.push(message), error: () => {} }
}

async function running(t: TestContext, options: RuntimeOptions) {
  const path = mkdtempSync(join(tmpdir(), 'perdure-names-'))
  const runtime = await createRuntime({ path, logger: logged(), ...options })
  t.after(async () => {
    await runtime.stop()
    rmSync(path, { recursive: true, force: true })
  })
  return { runtime, path }
}

test('activities of children, older versions, an each and an inline invoke can be replaced', async () => {
  const names = ['chargeCard', 'printLabel', 'sendFax', 'notifyAll', 'xstate.invoke.0.inline']
  const activities = Object.fromEntries(names.map(name => [name, nothing]))
  await using runtime = await createTestRuntime({ actors: [order, inline], activities })
  await runtime.actor(inline, 'i').start(undefined)
  await runtime.advance(0)
  assert.equal(runtime.calls('xstate.invoke.0.inline').length, 1)
})

test('a replacement that would replace nothing is refused', async () => {
  const replacing = (activities: object) =>
    createTestRuntime({ actors: [checkout], activities: activities as never })
  await assert.rejects(replacing({ charge: nothing }), {
    code: 'InvalidDefinition',
    message: /^activities\.charge replaces nothing.*expected one of 'chargeCard', /,
  })
  for (const name of ['stock', 'parcel'])
    await assert.rejects(replacing({ [name]: nothing }), /replaces nothing/)
  await assert.rejects(replacing({ chargeCard }), /activities\.chargeCard: expected a function/)
})

test('the calls of a misspelled activity are not an empty list', async () => {
  const logger = logged()
  await using runtime = await createTestRuntime({ actors: [checkout], logger })
  assert.deepEqual(runtime.calls('chargeCard'), [])
  assert.throws(() => runtime.calls('chargeCrad'), /did you mean 'chargeCard'/)
  runtime.calls('refund')
  assert.match(logger.lines.join('\n'), /^calls: no definition has an activity 'refund'[^\n]*$/)
})

test('a worker with a misspelled activity is refused, and one that is ahead of the runtime is warned', async t => {
  const { path } = await running(t, { actors: [order] })
  const warningsOf = async (queue: string, name: string) => {
    const logger = logged()
    await (await createWorker({ path, queue, activities: { [name]: chargeCard }, logger, graceMs: 0 })).stop()
    return logger.lines.join('\n')
  }
  await assert.rejects(warningsOf('payments', 'chargeCrad'), {
    code: 'InvalidDefinition',
    message: /did you mean 'chargeCard'/,
  })
  const [right, ahead, elsewhere] = await Promise.all([
    warningsOf('payments', 'chargeCard'),
    warningsOf('payments', 'chargeCard2'),
    warningsOf('payment', 'chargeCard'),
  ])
  assert.equal(right, '')
  assert.match(ahead, /no activity 'chargeCard2' on queue 'payments'/)
  assert.match(elsewhere, /no activity on queue 'payment'.*'payments'/)
})

test('settings of a queue that no activity is on get a warning', async t => {
  const logger = logged()
  await running(t, { actors: [order], logger, queues: { payment: { concurrency: 1 } } })
  assert.deepEqual(logger.lines, [
    "queues.payment is ignored: no activity is on that queue; did you mean 'payments'?",
  ])
})

test("onStop: 'wait' gets a warning where a machine invokes the activity", async t => {
  const book = activity(nothing, { onStop: 'wait' })
  const leg = setup({ actors: { bookLeg: book } }).createMachine({ id: 'leg', invoke: { src: 'bookLeg' } })
  const logger = logged()
  await running(t, { actors: [defineWorkflow({ type: 'trip', actors: { book, leg }, *run() {} })], logger })
  assert.equal(logger.lines.length, 1)
  assert.match(logger.lines[0]!, /^onStop: 'wait' of activity 'bookLeg' is ignored in 'trip'/)
})

class CardDeclined extends Error {
  override name = 'PaymentError'
}
class CardStolen extends CardDeclined {}
const Nameless = (() => class extends Error {})()
const thrown = {
  itself: () => new CardDeclined(),
  subclass: () => new CardStolen(),
  cause: () => new Error('wrapped', { cause: new CardStolen() }),
  nameless: () => new Nameless(),
  code: () => Object.assign(new Error(), { code: 'E_CARD' }),
  other: () => new TypeError(),
}

function paying(options: ActivityOptions, attempts: Record<string, number> = {}) {
  const pay = activity(async ({ input, attempt }: { input: keyof typeof thrown; attempt: number }) => {
    attempts[input] = attempt
    throw thrown[input]()
  }, options)
  const payment = defineWorkflow({
    type: 'payment',
    actors: { pay },
    *run({ pay, allSettled }) {
      yield* allSettled(Object.keys(thrown).map(kind => pay(kind as keyof typeof thrown)))
    },
  })
  return { pay, payment }
}

for (const place of ['the runtime', 'a worker'])
  test(`nonRetryable takes classes, in ${place}`, async t => {
    const attempts = {}
    const retry = { attempts: 2, initialMs: 0, nonRetryable: [CardDeclined, Nameless, 'E_CARD'] }
    const queue = place === 'a worker' ? 'payments' : undefined
    const { pay, payment } = paying({ retry, queue }, attempts)
    const { runtime, path } = await running(t, { actors: [payment], queues: 'elsewhere' })
    await using _worker =
      queue === undefined
        ? undefined
        : await createWorker({ path, queue, activities: { pay }, logger: logged(), graceMs: 0 })
    await runtime.actor(payment, 'p').start()
    await runtime.actor(payment, 'p').output()
    assert.deepEqual(attempts, { itself: 1, subclass: 1, cause: 1, nameless: 1, code: 1, other: 2 })
  })

test('a class in nonRetryable has the fingerprint of its name', () => {
  const versionOf = (nonRetryable: (string | typeof CardDeclined)[]) =>
    paying({ retry: { nonRetryable } }).payment.version
  assert.equal(versionOf([CardDeclined]), versionOf(['CardDeclined']))
  assert.notEqual(versionOf([CardDeclined]), versionOf([]))
})

test('a predicate in nonRetryable is refused', () => {
  assert.throws(
    () => paying({ retry: { nonRetryable: [() => true] } }),
    /found a function that is not a class/,
  )
})

test('an unknown replacement may be that of an inline step, so it is reported at the end, unless it is misspelled', async () => {
  const logger = logged()
  const replacing = (activities: object) =>
    createTestRuntime({ actors: [order], logger, activities: activities as never })
  await assert.rejects(replacing({ chargeCrad: nothing }), /replaces nothing/)
  const runtime = await replacing({ wrapGift: nothing })
  runtime.calls('printLable')
  await runtime.stop()
  assert.match(logger.lines.join(), /did you mean 'printLabel'/)
  assert.match(logger.lines.join(), /activities\.wrapGift has replaced nothing/)
})
