/**
 * Generates orders that charge at a faulty gateway, with and without limits on their calls. It plays cancellations,
 * timers, stops, crashes, outages and an operator's commands against them.
 */

import { setImmediate } from 'node:timers/promises'
import { setup } from 'xstate'
import {
  type ActivityOptions,
  type AnyDefinition,
  activity,
  defineMachine,
  defineWorkflow,
  each,
  NonRetryableError,
  type Step,
  saga,
  sleep,
  step,
  undo,
} from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { Random } from '../simulation/random.ts'
import { callsInDoubt } from './calls-in-doubt.ts'
import { FAULTS, Gateway } from './doubtful-gateway.ts'

const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS

interface Shop {
  readonly gateway: Gateway
  readonly options: Pick<ActivityOptions<string, string>, 'lookup' | 'once' | 'attemptMs' | 'overallMs'> & {
    readonly retry?: { readonly attempts: number }
  }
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
      charging: {
        invoke: { src: 'charge', input: 'a', onDone: { target: 'paid', actions: note }, onError: 'declined' },
      },
      paid: { type: 'final' },
      declined: { type: 'final' },
    },
  })
  const input = src === 'both' ? ['a', 'b'] : 'a'
  const machine = setup({ actors: { charge, both: each(charge), child } }).createMachine({
    id: 'order',
    initial: 'new',
    states: {
      new: { after: { 1: 'charging' } },
      charging: {
        invoke: { src, input, onDone: { target: 'paid', actions: note }, onError: 'declined' } as never,
        on: { CANCEL: 'canceled' },
        after: { [timeoutMs]: 'canceled' },
      },
      paid: {},
      declined: {},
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
  const refund = (name: string) => undo(() => step('refund', () => gateway.refund(name)))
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

/** The limits of a charge. Half of the orders have none. */
const LIMITS = [
  { once: true },
  { once: true, overallMs: 10 * MINUTE_MS },
  { retry: { attempts: 2 } },
  { retry: { attempts: 3 }, attemptMs: 20_000 },
  { overallMs: 30_000 },
  { overallMs: 12 * HOUR_MS },
] as const

function drawShop(random: Random): Shop & { readonly description: string } {
  const limits: Shop['options'] = random.chance(0.5) ? {} : random.pick(LIMITS)
  const isUnlimited = Object.keys(limits).length === 0
  const client = {
    usesFetch: random.chance(0.3),
    readsKeyLate: isUnlimited && random.chance(0.3),
    sendsKey: !limits.once || random.chance(0.5),
    mayHideReplies: isUnlimited,
    attemptMs: Number(limits.attemptMs ?? MINUTE_MS),
  }
  const gateway = new Gateway(client)
  const hasLookup = random.chance(0.4)
  const timeoutMs = random.pick([2 * MINUTE_MS, 8 * HOUR_MS, 40 * HOUR_MS, 400 * HOUR_MS])
  return {
    gateway,
    options: { ...limits, ...(hasLookup && { lookup: gateway.lookup }) },
    timeoutMs,
    known: new Set<string>(),
    description: JSON.stringify({ limits, hasLookup, timeoutMs, ...client }),
  }
}

/** What can happen to an order, each as a function that may return a remark. */
function movesOf(runtime: VirtualTimeRuntime, order: AnyDefinition, gateway: Gateway, random: Random) {
  const actor = runtime.actor(order, 'o')
  const wait = async (ms: number) => {
    await runtime.advance(0)
    if (ms > MINUTE_MS) gateway.deliver()
    await runtime.advance(0)
    await runtime.advance(ms)
  }
  const crash = (downMs = 0) => {
    gateway.noteRestart()
    return runtime.crash({ downMs })
  }
  const anySeq = async () => random.between(1, (await runtime.stats()).position)
  let copies = 0
  return {
    wait,
    async fault() {
      gateway.fault = random.weighted(FAULTS)
      return gateway.fault
    },
    deliver: async () => gateway.deliver(),
    seconds: () => wait(5_000),
    minute: () => wait(MINUTE_MS),
    hours: () => wait(9 * HOUR_MS),
    weekend: () => wait(50 * HOUR_MS),
    crash: () => crash(),
    async stop() {
      // The stop waits for the virtual clock if a function ignores its signal.
      let isStopped = false
      const stopped = runtime.engine.shard.host.stop(0).finally(() => {
        isStopped = true
      })
      while (!isStopped) await runtime.advance(0)
      await stopped
      await crash()
    },
    async downtime() {
      await runtime.advance(0)
      gateway.deliver()
      // The slow requests must arrive before the clock jumps.
      do await setImmediate()
      while (gateway.isBusy)
      await crash(30 * HOUR_MS)
    },
    CANCEL: async () => void (await actor.send({ type: 'CANCEL' })),
    cancel: async () => void (await actor.cancel('by the plan')),
    terminate: async () => void (await actor.terminate('by the plan')),
    retry: () => actor.retry(),
    reset: async () => void (await actor.reset({ toSeq: await anySeq(), reason: 'by the plan' })),
    fork: async () => void (await actor.fork(`copy-${copies++}`, { atSeq: await anySeq() })),
  }
}

const TROUBLE = {
  fault: 2,
  deliver: 1,
  seconds: 1,
  minute: 2,
  hours: 3,
  weekend: 3,
  crash: 1.5,
  stop: 1,
  downtime: 1,
}
const COMMANDS = { CANCEL: 2.5, cancel: 2, terminate: 0.3, retry: 1, reset: 1.5, fork: 0.7 }

export interface PlayedOrder {
  /** What has happened. */
  readonly lines: string[]
  /** What is wrong at the end. */
  readonly findings: string[]
  /** How many calls are listed as in doubt at the end, and how many of those were never charged. */
  readonly alarms: { readonly all: number; readonly needless: number }
}

export async function playOrder(seed: number): Promise<PlayedOrder> {
  const random = new Random(seed)
  const shop = drawShop(random)
  using gateway = shop.gateway
  await gateway.listen()
  const shape = random.pick(['charge', 'both', 'child', ...WORKFLOWS] as const)
  const isMachine = shape === 'charge' || shape === 'both' || shape === 'child'
  const order = isMachine ? machineOf(shop, shape) : workflowOf(shop, shape)
  await using runtime = new VirtualTimeRuntime(
    { actors: [order], activityWaitMs: 1, logger: { warn() {}, error() {} } },
    {
      activity: source => source,
      journal: (_, open) => open(),
      isBusy: () => gateway.isBusy,
      stalledMs: () => undefined,
    },
  )
  gateway.now = () => runtime.now()
  const moves = movesOf(runtime, order, gateway, random)
  const chargeCount = ['both', 'plain', 'undo first', 'undo last'].includes(shape) ? 2 : 1

  gateway.fault = random.weighted(FAULTS)
  const lines = [`seed ${seed}: ${shape}, ${shop.description}, the gateway ${gateway.fault}`]
  await runtime.actor(order, 'o').start(undefined)
  await moves.wait(1)
  const play = async (move: keyof typeof TROUBLE | keyof typeof COMMANDS) => {
    // A copy of an order that has yet to charge is a second order, so only orders that have charged are forked.
    if (move === 'fork' && gateway.charges.length < chargeCount) return
    const outcome = await moves[move]().catch(error => `refused: ${error.message}`)
    lines.push(`${move} ${outcome ?? ''}`)
    if (random.chance(0.7)) await runtime.advance(0)
  }
  for (let left = random.between(2, 8); left > 0; left--) {
    const move = random.weighted({ ...TROUBLE, ...COMMANDS })
    await play(move)
    if (move.toLowerCase() === 'cancel' && random.chance(0.4)) await play(random.pick(['stop', 'crash']))
  }
  await runtime.advance(0)
  gateway.deliver()
  gateway.fault = 'none'
  await moves.wait(30 * HOUR_MS)
  const wasRestarted = lines.some(line => /^(crash|stop|downtime) /.test(line))
  return { lines, ...(await judge(runtime, shop, shape === 'undo first', wasRestarted)) }
}

async function judge(
  runtime: VirtualTimeRuntime,
  { gateway, options, known }: Shop,
  isCovered: boolean,
  wasRestarted: boolean,
): Promise<Omit<PlayedOrder, 'lines'>> {
  const findings = [...gateway.overtaken].map(name => `the refund of ${name} has overtaken its charge`)
  const calls = await callsInDoubt(runtime)
  const listed = calls.map(({ inDoubt }) => inDoubt!.input as string)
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
  for (const [index, name] of listed.entries())
    if (/has failed/.test(calls[index]!.error!.message) && !gateway.unanswered.has(name) && !wasRestarted)
      findings.push(`${name} has had an answer to each request, and is listed as failed without one`)
  const uncharged = listed.filter(name => !gateway.charges.includes(name))
  if (options.lookup !== undefined) {
    if (isPaused) findings.push('a call with a lookup stays paused')
    for (const name of uncharged) findings.push(`${name} was never charged, and stays listed`)
  }
  return { findings, alarms: { all: listed.length, needless: uncharged.length } }
}
