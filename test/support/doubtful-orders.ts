/**
 * Generates orders without any option, which charge at a gateway that loses its replies and forgets its keys, and plays
 * cancellations, timers, crashes, outages and an operator's commands against them.
 */

import { setup } from 'xstate'
import {
  type ActivityArguments,
  type AnyDefinition,
  activity,
  defineMachine,
  defineWorkflow,
  each,
  type LookupArguments,
  NonRetryableError,
  type Step,
  saga,
  sleep,
  step,
  undo,
} from '#runtime/index.ts'
import { createTestRuntime, type TestRuntime } from '#runtime/tools/testing/index.ts'
import { Random } from '../simulation/random.ts'
import { callsInDoubt } from './calls-in-doubt.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
const KEY_LIFE_MS = 24 * HOUR_MS

type Fault = 'none' | 'down' | 'loses replies' | 'is slow'

/** Each charge has a name, which is the input of its call. */
class Gateway {
  fault: Fault = 'none'
  readonly charges: string[] = []
  readonly refunds = new Set<string>()
  readonly #keys = new Map<string, number>()
  /** The requests that are still on their way. */
  readonly #slow: (() => void)[] = []
  now = () => 0

  readonly charge = async ({ input: name, idempotencyKey }: ActivityArguments<string>): Promise<string> => {
    const { fault } = this
    if (fault === 'is slow') await new Promise<void>(arrive => this.#slow.push(arrive))
    const isKnown = this.now() - (this.#keys.get(idempotencyKey) ?? -Infinity) < KEY_LIFE_MS
    if (fault !== 'down' && !isKnown) {
      this.#keys.set(idempotencyKey, this.now())
      this.charges.push(name)
    }
    if (fault === 'none' || fault === 'is slow') return name
    throw Object.assign(new Error('no reply'), { retryAfterMs: 5 * HOUR_MS })
  }

  readonly lookup = ({ input: name }: LookupArguments<string>) => {
    if (this.fault === 'down') throw new Error('no reply')
    return this.charges.includes(name) ? { result: name } : ('noEffect' as const)
  }

  /** A request arrives within minutes, or never. */
  deliver(): void {
    if (this.fault === 'is slow') this.fault = 'loses replies'
    for (const arrive of this.#slow.splice(0)) arrive()
  }
}

interface Shop {
  readonly gateway: Gateway
  readonly options: { readonly lookup?: Gateway['lookup'] }
  readonly timeoutMs: number
  /** The charges whose results the code has got. */
  readonly known: Set<string>
}

/** A machine that charges by itself, for each of two items, or in a child, until it is canceled or runs out of time. */
function machineOf(
  { gateway, options, timeoutMs, known }: Shop,
  src: 'charge' | 'both' | 'child',
): AnyDefinition {
  const charge = activity(gateway.charge, options)
  const note = ({ event }: { event: { output?: unknown } }) => {
    for (const one of [event.output].flat()) known.add(Object(one).value ?? one)
  }
  const child = setup({ actors: { charge } }).createMachine({
    initial: 'charging',
    states: {
      charging: { invoke: { src: 'charge', input: 'a', onDone: { target: 'paid', actions: note } } },
      paid: { type: 'final' },
    },
  })
  const input = src === 'both' ? ['a', 'b'] : 'a'
  const machine = setup({ actors: { charge, both: each(charge), child } }).createMachine({
    id: 'order',
    initial: 'new',
    states: {
      new: { after: { 1: 'charging' } },
      charging: {
        invoke: { src, input, onDone: { target: 'paid', actions: note } } as never,
        on: { CANCEL: 'canceled' },
        after: { [timeoutMs]: 'canceled' },
      },
      paid: {},
      canceled: { type: 'final' },
    },
  })
  return defineMachine({ version: '1', machine })
}

const WORKFLOWS = ['plain', 'race', 'sibling', 'task', 'undo first', 'undo last', 'race in saga'] as const

function workflowOf(
  { gateway, options, timeoutMs, known }: Shop,
  shape: (typeof WORKFLOWS)[number],
): AnyDefinition {
  function* pay(name: string): Step<void> {
    known.add(yield* step('charge', gateway.charge, { input: name, ...options }))
  }
  const refund = (name: string) => undo(() => step('refund', () => void gateway.refunds.add(name)))
  function* giveUp(): Step<void> {
    yield* sleep(timeoutMs)
    yield* step('book', () => Promise.reject(new NonRetryableError('no stock')))
  }
  return defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'CANCEL' } },
    *run({ all, begin, race, receive }) {
      const raced = (name: string) =>
        race({ paid: pay(name), late: sleep(timeoutMs), off: receive('CANCEL') })
      yield* sleep(1)
      if (shape === 'plain') for (const name of ['a', 'b']) yield* pay(name)
      if (shape === 'race') yield* raced('a')
      if (shape === 'sibling') yield* all([pay('a'), giveUp()])
      if (shape === 'task') {
        yield* begin(pay('a'))
        return yield* receive('CANCEL', { timeoutMs })
      }
      if (shape === 'undo first' || shape === 'undo last')
        yield* saga(function* () {
          for (const name of ['a', 'b']) {
            if (shape === 'undo first') yield* refund(name)
            yield* pay(name)
            if (shape === 'undo last') yield* refund(name)
          }
          yield* giveUp()
        })
      if (shape === 'race in saga')
        yield* saga(function* () {
          yield* refund('a')
          if ('off' in (yield* raced('a'))) throw new Error('canceled by the customer')
        })
      yield* sleep('30d')
    },
  })
}

/** Plays one order. Returns what has happened, and what is wrong at the end. */
export async function playOrder(seed: number): Promise<{ lines: string[]; findings: string[] }> {
  const random = new Random(seed)
  const gateway = new Gateway()
  const hasLookup = random.chance(0.4)
  const timeoutMs = random.pick([2 * MINUTE_MS, 8 * HOUR_MS, 40 * HOUR_MS, 400 * HOUR_MS])
  const shop = {
    gateway,
    options: hasLookup ? { lookup: gateway.lookup } : {},
    timeoutMs,
    known: new Set<string>(),
  }
  const shape = random.pick(['charge', 'both', 'child', ...WORKFLOWS] as const)
  const isMachine = shape === 'charge' || shape === 'both' || shape === 'child'
  const order = isMachine ? machineOf(shop, shape) : workflowOf(shop, shape)
  const logger = { warn() {}, error() {} }
  await using runtime = await createTestRuntime({ actors: [order], activityWaitMs: 1, logger })
  gateway.now = () => runtime.now()
  const actor = runtime.actor(order, 'o')

  const wait = async (ms: number) => {
    if (ms > MINUTE_MS) gateway.deliver()
    await runtime.advance(0)
    await runtime.advance(ms)
  }
  const anySeq = async () => random.between(1, (await runtime.stats()).position)
  const moves = {
    async fault() {
      gateway.fault = random.pick(['none', 'down', 'loses replies', 'is slow'])
      return gateway.fault
    },
    deliver: async () => gateway.deliver(),
    minute: () => wait(MINUTE_MS),
    hours: () => wait(9 * HOUR_MS),
    weekend: () => wait(50 * HOUR_MS),
    crash: () => runtime.crash(),
    async downtime() {
      gateway.deliver()
      // The slow requests must arrive before the clock jumps.
      await Promise.resolve()
      await runtime.crash({ downMs: 30 * HOUR_MS })
    },
    CANCEL: async () => void (await actor.send({ type: 'CANCEL' })),
    cancel: async () => void (await actor.cancel('by the plan')),
    terminate: async () => void (await actor.terminate('by the plan')),
    retry: () => actor.retry(),
    reset: async () => void (await actor.reset({ toSeq: await anySeq(), reason: 'by the plan' })),
    // A copy of an order that has yet to charge is a second order, so only orders that have charged are forked.
    async fork() {
      if (gateway.charges.length < (['both', 'plain', 'undo first', 'undo last'].includes(shape) ? 2 : 1))
        return
      await actor.fork(`copy-${lines.length}`, { atSeq: await anySeq() })
    },
  }
  const weights = { fault: 2, deliver: 1, minute: 2, hours: 3, weekend: 3, crash: 2, downtime: 1 }
  const commands = { CANCEL: 1.5, cancel: 1, terminate: 0.3, retry: 1, reset: 1.5, fork: 0.7 }

  gateway.fault = random.weighted({ none: 1, down: 1, 'loses replies': 4, 'is slow': 3 })
  const lines = [
    `seed ${seed}: ${shape}, timeout ${timeoutMs}, lookup ${hasLookup}, gateway ${gateway.fault}`,
  ]
  await actor.start(undefined)
  await wait(1)
  for (let left = random.between(2, 8); left > 0; left--) {
    const move = random.weighted({ ...weights, ...commands })
    const outcome = await moves[move]().catch(error => `refused: ${error.message}`)
    lines.push(`${move} ${outcome ?? ''}`)
    if (random.chance(0.7)) await runtime.advance(0)
  }
  gateway.deliver()
  gateway.fault = 'none'
  await wait(30 * HOUR_MS)
  return { lines, findings: await judge(runtime, shop, shape === 'undo first') }
}

async function judge(
  runtime: TestRuntime,
  { gateway, options, known }: Shop,
  isCovered: boolean,
): Promise<string[]> {
  const findings: string[] = []
  const listed = (await callsInDoubt(runtime)).map(({ inDoubt }) => inDoubt!.input)
  // A retry after a day pauses the step 'book' too, which has no lookup and excuses no charge.
  const isPaused = (await runtime.problems()).some(
    ({ kind, activity }) => kind === 'paused' && activity !== 'book',
  )
  for (const [index, name] of gateway.charges.entries()) {
    if (gateway.charges.indexOf(name) < index) findings.push(`${name} was charged twice`)
    const isRefunded = gateway.refunds.has(name)
    if (!known.has(name) && !isRefunded && !listed.includes(name) && !isPaused)
      findings.push(`${name} was charged, and is neither known nor listed`)
    if (isCovered && isRefunded && listed.includes(name)) findings.push(`${name} was refunded, and is listed`)
  }
  if (options.lookup === undefined) return findings
  if (isPaused) findings.push('a call with a lookup stays paused')
  for (const name of listed)
    if (!gateway.charges.includes(name as string))
      findings.push(`${name} was never charged, and stays listed`)
  return findings
}
