/** Random machines with nested, parallel and history states, delays, wildcards and real promises. A seed determines the machine. */
import {
  type AnyActorRef,
  type AnyEventObject,
  type AnyStateMachine,
  assign,
  fromPromise,
  setup,
} from 'xstate'
import { Random } from '#test/simulation/random.ts'

export const EVENTS = ['A', 'B', 'C', 'D'] as const

const failure = (fields: object) => Object.assign(new Error('declined'), fields)
const VALUES = [
  'NO_FUNDS',
  '',
  402,
  0,
  false,
  null,
  undefined,
  5n,
  [1, 'a'],
  new Date(5),
  new Map([['a', 1]]),
  { code: 7, note: undefined },
  { name: 'Like', message: 'an error', response: { status: 404 } },
]
export const REASONS: readonly unknown[] = [
  ...VALUES,
  new Error('plain'),
  new TypeError('fetch failed', { cause: failure({ code: 111 }) }),
  new Error('wrapped', { cause: 'a text' }),
  new AggregateError([new RangeError('far'), 3], 'several'),
  failure({ code: 11000 }),
  failure({ code: '11000', reason: { field: 'sku' } }),
  failure({ response: { status: 402 } }),
]

/** What the usual ways to read an error give. */
export function readingOf(error: unknown): unknown {
  if (!(error instanceof Error)) return { value: error }
  const { message, code, reason, response, cause, errors } = Object(error)
  return [
    error.constructor.name,
    String(error),
    message,
    code,
    reason,
    response?.status,
    readingOf(cause),
    errors?.map(readingOf),
  ]
}

/** The world outside of one actor. */
export class Outside {
  readonly calls: string[] = []
  readonly actions: string[] = []
  /** Settles each slow promise that is still awaited, by its name. */
  readonly slow = new Map<string, () => void>()

  call({ name, isSlow, reports, rejects, draw, parent }: Call, signal: AbortSignal): Promise<unknown> {
    this.calls.push(name)
    return new Promise((resolve, reject) => {
      const settle = () => {
        this.slow.delete(name)
        if (reports) parent.send({ type: 'PROGRESS', output: name })
        if (rejects) reject(REASONS[draw % REASONS.length])
        else resolve(VALUES[draw % VALUES.length])
      }
      if (!isSlow) return settle()
      this.slow.set(name, settle)
      signal.addEventListener('abort', () => this.slow.delete(name))
    })
  }
}

interface Call {
  readonly name: string
  readonly isSlow: boolean
  readonly reports: boolean
  readonly rejects: boolean
  readonly draw: number
  readonly parent: AnyActorRef
}

interface Given {
  readonly context: { readonly count: number; readonly log: readonly unknown[] }
  readonly event: AnyEventObject
  readonly self: AnyActorRef
}

const note = (what: string) =>
  assign(({ context, event }: Given) => ({
    count: context.count + 1,
    log: [...context.log.slice(-11), [what, 'error' in event ? readingOf(event.error) : event.output]],
  }))

/** Only the first region has promises that settle at once, since the order of simultaneous results is a race. */
function regionOf(random: Random, id: string, outside: Outside): object {
  const [a, b, c, d, rest] = ['a', 'b', 'c', 'd', 'rest'].map(key => `${id}-${key}`)
  const transition = (targets = [a, b, c, d, rest]) => ({
    ...(random.chance(0.85) && { target: `#${random.pick(targets)}`, reenter: random.chance(0.5) }),
    actions: note(`transition ${random.between(0, 999)}`),
  })
  const guarded = () => ({ ...transition(), guard: ({ context }: Given) => context.count % 3 > 0 })
  const invoke = (name: string) => {
    const isSlow = id !== 'first' || random.chance(0.5)
    const call = { isSlow, reports: isSlow && random.chance(0.5), rejects: random.chance(0.6) }
    const draw = random.between(0, 99)
    const ended = () => transition(isSlow ? undefined : [rest])
    return {
      src: 'call',
      input: ({ context: { count }, self }: Given): Call => ({
        ...call,
        name: `${name} ${count}`,
        draw: draw + count,
        parent: self,
      }),
      onDone: ended(),
      ...(random.chance(0.95) && { onError: ended() }),
    }
  }
  const state = (name: string | undefined) => ({
    id: name,
    entry: [note(`in ${name}`), ({ context }: Given) => outside.actions.push(`${name} ${context.count}`)],
    on: {
      ...Object.fromEntries(EVENTS.filter(() => random.chance(0.6)).map(type => [type, guarded()])),
      ...(random.chance(0.3) && { '*': { actions: note('any') } }),
      // From within its parent, XState may enter a state again without leaving it, and then loses track of its promise.
      ...((name === a || name === rest) && { [random.pick(EVENTS)]: transition([`${id}-history`]) }),
    },
    ...(name !== rest && random.chance(0.5) && { invoke: invoke(name!) }),
    ...(random.chance(0.4) && { after: { [random.pick([10, 20, 30, 'computed'])]: transition() } }),
  })
  const history = { id: `${id}-history`, type: 'history', history: random.pick(['shallow', 'deep']) }
  const inner = { initial: 'c', states: { c: state(c), d: state(d) } }
  return {
    initial: 'a',
    states: {
      a: state(a),
      rest: state(rest),
      outer: { initial: 'b', states: { b: state(b), inner, history } },
    },
  }
}

export function machineOf(seed: number, outside: Outside): AnyStateMachine {
  const random = new Random(seed)
  const regions = random.chance(0.5) ? ['first'] : ['first', 'second']
  return setup({
    actors: { call: fromPromise<unknown, Call>(({ input, signal }) => outside.call(input, signal)) },
    delays: { computed: ({ context }) => 10 + 10 * (context.count % 3) },
  }).createMachine({
    id: 'walker',
    type: 'parallel',
    context: { count: 0, log: [] },
    on: { PROGRESS: { actions: note('progress') } },
    states: Object.fromEntries(regions.map(id => [id, regionOf(random, id, outside)])),
  } as never) as never
}
