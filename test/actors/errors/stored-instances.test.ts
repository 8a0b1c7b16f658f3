/** `instanceof` for errors that have been stored: in workflows, machines and clients, and in their replays. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, setup } from 'xstate'
import { activity, defineMachine, defineWorkflow, each, NonRetryableError, step } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { assertReplays, engineFixture, suspendedBy } from '#test/support/engine-fixture.ts'

type ErrorClass = new (message?: string, options?: ErrorOptions) => Error

function named(name: string, base: ErrorClass = Error): ErrorClass {
  return Object.defineProperty(class extends base {}, 'name', { value: name })
}

class ShopError extends Error {}
class Stolen extends ShopError {}
class Declined extends ShopError {
  get advice(): string {
    return `top up: ${this.message}`
  }
}

const GO = { type: 'GO' } as const
const types = { events: GO }
const once = { attempts: 1 }

/** An order that judges the error of its step, waits, and returns its verdicts from before and after the wait. */
function orderWith(
  thrown: () => unknown,
  judge: (error: unknown) => unknown,
  nonRetryable: ErrorClass[] = [],
) {
  return defineWorkflow({
    type: 'order',
    version: '1',
    types,
    *run({ receive }) {
      try {
        return yield* step('charge', () => Promise.reject(thrown()), { retry: { ...once, nonRetryable } })
      } catch (error) {
        const verdict = judge(error)
        yield* receive('GO')
        return [verdict, judge(error)]
      }
    },
  })
}

/** Returns the order's verdict, which must be the same after a crash. */
async function verdictOf(...parts: Parameters<typeof orderWith>): Promise<unknown> {
  const order = orderWith(...parts)
  await using rt = await engineFixture([order])
  await rt.actor(order, 'o').start(undefined, { until: '#GO' })
  await rt.crash()
  await rt.actor(order, 'o').send(GO)
  const [before, after] = await rt.actor(order, 'o').output()
  assert.deepEqual(after, before)
  assertReplays(rt)
  return before
}

const among =
  (...classes: ErrorClass[]) =>
  (error: unknown) =>
    classes.map(type => error instanceof type)

test('an error matches its class and base classes, and gets their methods', async () => {
  const judge = (error: unknown) => [
    ...among(Stolen, ShopError, Declined, TypeError)(error),
    (error as Declined).advice,
  ]
  assert.deepEqual(await verdictOf(() => new Declined('5'), judge), [false, true, true, false, 'top up: 5'])
})

test('a built-in class and the class of a cause match, but the name of an error alone does not', async () => {
  const thrown = () => Object.assign(new RangeError('', { cause: new Stolen() }), { name: 'Declined' })
  const judge = (error: unknown) => [
    ...among(RangeError, Declined)(error),
    (error as Error).cause instanceof Stolen,
  ]
  assert.deepEqual(await verdictOf(thrown, judge), [true, false, true])
})

test('namesakes are told apart by their base classes, and else by the process that threw the error', async () => {
  const [ofMailer, ofGateway] = ['Mailer', 'Gateway'].map(base => named('APIError', named(base)))
  const [theirs, ours] = [named('Timeout'), named('Timeout')]
  assert.deepEqual(await verdictOf(() => new ofMailer!(), among(ofGateway!, ofMailer!)), [false, true])
  assert.deepEqual(await verdictOf(() => new theirs(), among(ours)), [false])
  assert.deepEqual(await verdictOf(() => new theirs(), among(ours, theirs), [ours]), [false, true])
  const ofLibrary = named('NonRetryableError')
  assert.deepEqual(await verdictOf(() => new ofLibrary(), among(NonRetryableError)), [false])
})

test('without that process, the base classes still decide', async () => {
  const [ofMailer, ofGateway] = ['Mailer', 'Gateway'].map(base => named('APIError', named(base)))
  const fromElsewhere = () => Object.assign(new Error(), { errorClasses: ['APIError', 'Mailer'] })
  assert.deepEqual(await verdictOf(fromElsewhere, among(ofGateway!, named('APIError'), ofMailer!)), [
    false,
    false,
    true,
  ])
})

test('a listed class matches under a minified name or without extends, and has its methods at once', async () => {
  const [listed, other] = [named('e'), named('e')]
  assert.deepEqual(await verdictOf(() => new listed(), among(other, listed), [listed]), [false, true])
  function OldError() {}
  Object.setPrototypeOf(OldError.prototype, Error.prototype)
  const Old = OldError as unknown as ErrorClass
  assert.deepEqual(await verdictOf(() => new Old(), among(Old), [Old]), [true])
  const advice = (error: unknown) => (error as Declined).advice
  assert.equal(await verdictOf(() => new Declined('5'), advice, [Declined]), 'top up: 5')
})

test('a second copy of a subclass of NonRetryableError matches, also with other base classes', async () => {
  const [first, second] = [
    named('Declined', NonRetryableError),
    named('Declined', named('Shop', NonRetryableError)),
  ]
  assert.deepEqual(await verdictOf(() => new first(), among(second, NonRetryableError)), [true, true])
})

test("the errors of a child, of each and of a step's result match, and so does the cause that a client gets", async () => {
  const decline = () => Promise.reject(new Declined('5'))
  const pay = defineWorkflow({
    type: 'pay',
    version: '1',
    *run() {
      yield* step('check', () => {})
      throw new Declined('5')
    },
  })
  const matches: boolean[] = []
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { pay, chargeAll: each(activity(decline, { retry: once })) },
    *run({ pay, chargeAll }) {
      const results = [
        ...(yield* chargeAll([undefined])),
        ...(yield* step('settle', () => Promise.allSettled([decline()]))),
      ]
      for (const result of results)
        matches.push(result.status === 'rejected' && result.reason instanceof Declined)
      try {
        yield* pay(undefined)
      } catch (error) {
        matches.push(error instanceof ShopError)
        throw error
      }
    },
  })
  await using rt = await engineFixture([order])
  await rt.actor(order, 'o').start()
  await assert.rejects(rt.actor(order, 'o').output(), (error: Error) => error.cause instanceof Declined)
  assert.deepEqual([...new Set(matches)], [true])
  assertReplays(rt)
})

test('outside an actor, data that looks like a stored error is no instance', () => {
  assert.equal({ name: 'Stolen', errorClasses: ['Stolen', 'ShopError'] } instanceof Stolen, false)
})

test('a machine tells namesakes apart, keeps that answer in a replay, and matches an error in its context', async () => {
  const [theirs, ours] = [named('Timeout'), named('Timeout')]
  const charge = activity(() => Promise.reject(new theirs()), { retry: once })
  const machine = setup({ actors: { charge } }).createMachine({
    id: 'order',
    context: { error: undefined as unknown },
    initial: 'charging',
    states: {
      charging: {
        invoke: {
          src: 'charge',
          onError: [
            { guard: ({ event }) => event.error instanceof ours, target: 'expired' },
            { target: 'review', actions: assign({ error: ({ event }) => event.error }) },
          ],
        },
      },
      review: { on: { GO: { guard: ({ context }) => context.error instanceof theirs, target: 'closed' } } },
      expired: {},
      closed: {},
    },
  })
  const order = defineMachine({ machine, version: '1' })
  await using rt = await engineFixture([order])
  await rt.actor(order, 'o').start()
  await rt.advance(0)
  await rt.deploy({ actors: [order] })
  await rt.actor(order, 'o').send(GO)
  assert.equal((await rt.actor(order, 'o').getSnapshot())?.value, 'closed')
  assertReplays(rt)
})

/** Lets an order judge an error, and finishes it with other code. Returns its verdicts, or why it is suspended. */
async function afterEdit(
  Thrown: ErrorClass,
  ...judges: [before: ReturnType<typeof among>, after: (error: unknown) => unknown]
) {
  const [before, after] = judges.map(judge => orderWith(() => new Thrown(), judge))
  await using rt = await engineFixture([before!])
  await rt.actor(before!, 'o').start(undefined, { until: '#GO' })
  const refusal = await rt.deploy({ actors: [after!] }).catch(error => error)
  if (refusal instanceof Error) return refusal.message
  await rt
    .actor(after!, 'o')
    .send(GO)
    .catch(() => {})
  return suspendedBy(rt, 'order/o') ?? (await rt.actor(after!, 'o').output())
}

const firstOf =
  (...classes: ErrorClass[]) =>
  (error: unknown) => [classes.some(type => error instanceof type)]

test('a run does not continue if a renamed class changes an answer', async () => {
  const [f, g] = [named('f'), named('g')]
  const message =
    /'instanceof' gives another answer than in its history, for an error of the class '(f|Declined)'/
  assert.match(String(await afterEdit(f, firstOf(f), firstOf(g))), message)
  assert.match(
    String(await afterEdit(Declined, firstOf(Declined), firstOf(named('Refused'), ShopError))),
    message,
  )
  // The next build has swapped the names of two classes.
  assert.match(String(await afterEdit(f, firstOf(g, f), firstOf(named('f'), named('g')))), message)
})

test('a run continues if an edit keeps its matches, or tests the old name first', async () => {
  assert.deepEqual(await afterEdit(Declined, firstOf(Declined), firstOf(Stolen, Declined)), [[true], [true]])
  const f = named('f')
  const acceptsOldName = (error: unknown) => (error as Error).name === 'f' || error instanceof Declined
  assert.deepEqual(await afterEdit(f, firstOf(f), acceptsOldName), [true, true])
})

test('under format 13 only the classes of release 2.0 match, and a replay keeps those answers', async () => {
  let format = 13
  const Final = named('Final', NonRetryableError)
  const order = orderWith(
    () => new Final('', { cause: new Declined() }),
    error => [error instanceof Final, (error as Error).cause instanceof Declined],
  )
  await using rt = new VirtualTimeRuntime({
    actors: [order],
    logger: { warn() {}, error() {} },
    format: () => format,
  })
  await rt.actor(order, 'o').start(undefined, { until: '#GO' })
  format = 14
  await rt.crash()
  await rt.actor(order, 'o').send(GO)
  assert.deepEqual(await rt.actor(order, 'o').output(), [
    [true, false],
    [true, true],
  ])
  assertReplays(rt)
})
