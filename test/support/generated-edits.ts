/** Machines and stores whose parts a seed draws, and edits that draw one or two of the parts anew. */
import { type AnyStateMachine, assign, createMachine, forwardTo, fromPromise, raise } from 'xstate'
import { Random } from '#test/simulation/random.ts'
import { HOUR_MS } from './edited-code.ts'

const SHAPES = ['flat', 'nested', 'parallel', 'child', 'store'] as const
/** `remind` is an `after` and `notify` an `invoke` that end without leaving their state. `slow` invokes a child for hours. */
const ANYWHERE = ['', 'on', 'on', 'on', 'after', 'raise', 'remind', 'notify', 'slow']
/** Only one part of a state may leave it at once, so that no two of them race. */
const AT_ONCE = ['invoke', 'always']
/** A snapshot of XState has neither timers nor running children. */
const NOT_IMPORTED = ['raise', 'remind', 'slow']
export const FIELDS = ['field0', 'field1', 'field2']
/** For each shape of the field `paid`: its initial value, and what `ADD` makes of it. None throws for a value of another shape. */
const PAID: Record<string, readonly [initial: unknown, add: (paid: object) => unknown]> = {
  list: [[], paid => [...Object.values(paid), 'ann']],
  object: [{}, paid => ({ ...paid, ann: true })],
  count: [0, paid => Number(paid) + 1],
  flag: [false, () => true],
}
export const REMINDER_MS = 60_000
export const INPUT = { n: 7 }

/** By its place, the name or shape of a field, or the kind of a state's part. `a1-0` is the first part of the state `a1` in the region `a`. */
export type Parts = Readonly<Record<string, string>>
type Context = Record<string, unknown>

export interface Edit {
  readonly shape: (typeof SHAPES)[number]
  /** A `snapshot` knows which invokes have ended. A `row` is a bare state, which has begun none. */
  readonly start: 'input' | 'snapshot' | 'row'
  readonly isRolledBack: boolean
  /** Whether the context is a function, whose first field comes from the input. */
  readonly hasInput: boolean
  readonly before: Parts
  readonly after: Parts
  /** Before the edit, and at the end. */
  readonly events: readonly [string[], string[]]
}

export function drawEdit(seed: number): Edit {
  const random = new Random(seed, 'edits')
  const shape = SHAPES[seed % SHAPES.length]!
  const start =
    shape === 'store' || shape === 'child' ? 'input' : random.weighted({ input: 4, snapshot: 1, row: 1 })
  const regions = { store: [], flat: ['a'], nested: ['a'], child: ['a'], parallel: ['a', 'b'] }[shape]
  const states = regions.flatMap(region =>
    [0, 1, 2, ...(shape === 'flat' ? [] : [''])].map(index => region + index),
  )
  const places = [...FIELDS, ...states.flatMap(state => [`${state}-0`, `${state}-1`])]
  const draw = (place: string): string => {
    if (FIELDS.includes(place)) return random.pick(['', `${place}p`, `${place}q`])
    const kinds = /^.-/.test(place)
      ? ['', 'remind', 'notify']
      : [...ANYWHERE, ...(place.endsWith('0') ? AT_ONCE : [])]
    return random.pick(kinds.filter(kind => start === 'input' || !NOT_IMPORTED.includes(kind)))
  }
  const before = Object.fromEntries(places.map(place => [place, draw(place)]))
  const after = { ...before }
  // Most actors wait in their first state.
  const likely = [
    ...places,
    ...places.filter(place => place.includes('0-')).flatMap(place => [place, place, place]),
  ]
  for (let left = random.between(1, 2); left > 0;) {
    const place = random.pick(likely)
    after[place] = draw(place)
    if (after[place] !== before[place]) left--
  }
  const shapes = new Random(seed, 'shapes')
  const drawShape = () => shapes.weighted({ list: 3, object: 3, count: 1, flag: 1 })
  before.paid = drawShape()
  after.paid = shapes.chance(0.3) ? drawShape() : before.paid
  const types = ['ADD', ...regions.flatMap(region => [`${region}0`, `${region}1`])]
  const events = (least: number) =>
    Array.from({ length: random.between(least, least + 2) }, () => random.pick(types))
  return {
    shape,
    start,
    isRolledBack: random.chance(0.3),
    hasInput: random.chance(0.7),
    before,
    after,
    events: [events(0), events(1)],
  }
}

export function initialOf({ hasInput }: Edit, parts: Parts, input = INPUT): Context {
  const numbers = Object.fromEntries(
    FIELDS.flatMap((place, index) =>
      parts[place] ? [[parts[place], hasInput && index === 0 ? input.n : index]] : [],
    ),
  )
  return { ...numbers, paid: PAID[parts.paid!]![0] }
}

/** `ADD` changes only fields that both builds have under some name, so that it does the same in both. */
function added({ before, after }: Edit, parts: Parts, context: Context): Context {
  const names = FIELDS.filter(place => before[place] && after[place]).map(place => parts[place]!)
  return {
    ...context,
    paid: PAID[parts.paid!]![1](context.paid as object),
    ...Object.fromEntries(names.map(name => [name, Number(context[name]) + 10])),
  }
}

export function storeOf(edit: Edit, parts: Parts) {
  return {
    context: edit.hasInput ? (input: typeof INPUT) => initialOf(edit, parts, input) : initialOf(edit, parts),
    on: { ADD: (context: Context) => added(edit, parts, context) },
  }
}

/** Each call and each reminder adds its place to `calls`. */
export function machineOf(edit: Edit, parts: Parts, calls: string[]): AnyStateMachine {
  const regionOf = (region: string) => ({
    ...stateOf(parts, region),
    initial: `${region}0`,
    states: Object.fromEntries([0, 1, 2, 3].map(index => [region + index, stateOf(parts, region + index)])),
  })
  const { shape, hasInput } = edit
  const config = {
    id: 'order',
    ...(shape === 'parallel'
      ? { type: 'parallel', states: { a: regionOf('a'), b: regionOf('b') } }
      : shape === 'flat'
        ? regionOf('a')
        : { initial: 'a', states: { a: regionOf('a') } }),
    context: hasInput
      ? ({ input }: { input: typeof INPUT }) => initialOf(edit, parts, input)
      : initialOf(edit, parts),
    on: { ADD: { actions: assign(({ context }) => added(edit, parts, context)) } },
  }
  const forPlaces = <Value>(make: (place: string) => Value, prefix = '') =>
    Object.fromEntries(Object.keys(parts).map(place => [prefix + place, make(place)]))
  const call = (place: string) => fromPromise(async () => void calls.push(place))
  const machine: AnyStateMachine = createMachine(config as never, {
    actors: { ...forPlaces(call, 'invoke'), ...forPlaces(call, 'notify'), slow },
    actions: forPlaces(place => () => void calls.push(place)),
  })
  if (shape !== 'child') return machine
  const parent = {
    id: 'order',
    invoke: { id: 'part', src: 'part', input: INPUT },
    on: { '*': { actions: forwardTo('part') } },
  }
  return createMachine(parent as never, { actors: { part: machine } })
}

const slow = createMachine({
  initial: 'busy',
  states: { busy: { after: { [5 * HOUR_MS]: 'done' } }, done: { type: 'final' } },
})

function stateOf(parts: Parts, name: string) {
  const state = { on: {}, after: {}, entry: [] as unknown[], invoke: [] as object[] }
  const next = `${name[0]}${Number(name[1]) + 1}`
  for (const index of [0, 1]) {
    const place = `${name}-${index}`
    const add: Record<string, () => unknown> = {
      on: () => Object.assign(state.on, { [`${name[0]}${index}`]: next }),
      always: () => Object.assign(state, { always: next }),
      after: () =>
        Object.assign(state.after, { [(index + 1) * HOUR_MS]: index === 0 ? next : `${name[0]}3` }),
      remind: () => Object.assign(state.after, { [REMINDER_MS - index]: { actions: place } }),
      invoke: () => state.invoke.push({ src: `invoke${place}`, onDone: next }),
      notify: () => state.invoke.push({ src: `notify${place}` }),
      slow: () => state.invoke.push({ id: place, src: 'slow', onDone: next }),
      raise() {
        state.entry.push(raise({ type: place }, { delay: (3 + index) * HOUR_MS }))
        Object.assign(state.on, { [place]: next })
      },
    }
    add[parts[place] ?? '']?.()
  }
  return state
}
