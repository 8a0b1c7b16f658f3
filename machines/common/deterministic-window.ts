/**
 * Makes clock and randomness deterministic while a step runs. `Date`, `Date.now`, `performance.now`, `Math.random`,
 * `crypto.randomUUID` and `crypto.getRandomValues` get their values from the command, so user code may call them and still
 * has the same result in a replay. So do `node:crypto`, `Temporal.Now` and others (platform-sources.ts).
 *
 * Not covered: functions that were copied earlier (`const { now } = Date`), asynchronous ones, and the environment;
 * `verify` finds those. Invariants: outside a window the globals have their original values, also after a
 * throw. Windows may be nested. Inside a window time stands still at `at`; `performance.now` returns `at` too, so only its
 * differences are meaningful.
 */
import { FORMAT_OF, type FormatGate } from '../../actors/model/formats.js'
import { NativeDate } from '../../actors/util/objects.js'
import { wrapPlatformSources } from './platform-sources.js'
import {
  fillRandom,
  hasActor,
  type RandomBits,
  randomBits,
  randomFraction,
  randomUuid,
  secondRandomBits,
  seedAfter,
  seedWithActor,
} from './random.js'

/** Where a window gets its values from; a StepContext has these fields. */
export interface WindowContext {
  /** Milliseconds since 1970. */
  readonly at: number
  /** An integer. Before format 5, `Math.random` and the global `crypto` use only its lower 32 bits. */
  readonly seed: number
  readonly formats?: FormatGate
}

const realRandom = Math.random
const realUuid = crypto.randomUUID
const realValues = crypto.getRandomValues
const realNow = performance.now
// Reading these globals calls a getter each time, and the objects never change, so they are read once.
const platformCrypto = globalThis.crypto
const platformPerformance = globalThis.performance
let current: WindowContext | undefined
let bits: RandomBits | undefined
/** For `node:crypto`, and from format 5 on for `Math.random`. */
let secondBits: RandomBits | undefined
let actor: string | undefined

wrapPlatformSources({ at: () => current?.at, bits: nextSecondBits })

/**
 * Runs `task`, which must be synchronous, with the clock and randomness of `context`.
 * @param address makes the values of `node:crypto` the actor's own. Not for code that is run again from recorded seeds.
 */
export function runDeterministically<Result>(
  context: WindowContext,
  task: () => Result,
  address?: string,
): Result {
  const outer = openWindow(context, address)
  try {
    return task()
  } finally {
    closeWindow(outer)
  }
}

/** Whether code runs that a replay may run again. */
export function isInWindow(): boolean {
  return current !== undefined
}

/** The state before a window was opened, to be restored. */
export interface WindowFrame {
  readonly context: WindowContext | undefined
  readonly bits: RandomBits | undefined
  readonly secondBits: RandomBits | undefined
  readonly actor: string | undefined
  readonly date: DateConstructor
  readonly random: () => number
  readonly now: () => number
  readonly uuid: typeof crypto.randomUUID
  readonly values: typeof crypto.getRandomValues
}

/** `runDeterministically` in two parts, for frequently called code. Every open window must be closed, in a `finally`. */
export function openWindow(context: WindowContext, address?: string): WindowFrame {
  const frame: WindowFrame = {
    context: current,
    bits,
    secondBits,
    actor,
    date: globalThis.Date,
    random: Math.random,
    now: platformPerformance.now,
    uuid: platformCrypto.randomUUID,
    values: platformCrypto.getRandomValues,
  }
  current = context
  bits = undefined
  secondBits = undefined
  actor = address
  globalThis.Date = WindowDate
  Math.random = random
  platformPerformance.now = elapsed
  platformCrypto.randomUUID = uuid
  platformCrypto.getRandomValues = values
  return frame
}

export function closeWindow(frame: WindowFrame): void {
  current = frame.context
  bits = frame.bits
  secondBits = frame.secondBits
  actor = frame.actor
  globalThis.Date = frame.date
  Math.random = frame.random
  platformPerformance.now = frame.now
  platformCrypto.randomUUID = frame.uuid
  platformCrypto.getRandomValues = frame.values
}

function now(): number {
  return current === undefined ? NativeDate.now() : current.at
}

function elapsed(): number {
  return current === undefined ? realNow.call(platformPerformance) : current.at
}

/** Undefined outside a window. */
function nextBits(): RandomBits | undefined {
  if (current !== undefined) bits ??= randomBits(current.seed)
  return bits
}

function nextSecondBits(): RandomBits | undefined {
  if (current === undefined) return undefined
  const { seed, at } = current
  secondBits ??= secondRandomBits(actor === undefined ? seed : seedWithActor(seed, actor), at)
  return secondBits
}

/**
 * For ids from the global `crypto`. The numbers of `nextBits` repeat in every shard of a cluster, so from format 5 on they are
 * combined with the actor and the time. As many of them are used as before.
 */
function nextIdBits(): RandomBits | undefined {
  const next = nextBits()
  if (next === undefined) return undefined
  const { seed, at, formats } = current!
  const own =
    actor !== undefined && formats?.mayUse(FORMAT_OF.actorSeeds) === true ? seedWithActor(seed, actor) : seed
  if (!hasActor(own)) return next
  const mask = secondRandomBits(seedAfter(own, 1 << 30), at)
  return () => (next() ^ mask()) >>> 0
}

/** Whether the values depend on the actor, as they do from format 5 on. A workflow's seed contains its actor already. */
function isPerActor(): boolean {
  if (current === undefined) return false
  return (
    hasActor(current.seed) || (actor !== undefined && current.formats?.mayUse(FORMAT_OF.actorSeeds) === true)
  )
}

function random(): number {
  const next = isPerActor() ? nextSecondBits() : nextBits()
  return next === undefined ? realRandom() : randomFraction(next)
}

function uuid(): ReturnType<typeof crypto.randomUUID> {
  const next = nextIdBits()
  return next === undefined
    ? realUuid.call(platformCrypto)
    : (randomUuid(next) as ReturnType<typeof crypto.randomUUID>)
}

const RANDOM_BYTES_MAX = 65_536

function values<View extends ArrayBufferView | null>(view: View): View {
  if (!ArrayBuffer.isView(view) || view instanceof Float32Array || view instanceof Float64Array)
    throw new TypeError('crypto.getRandomValues expects an integer typed array')
  if (view.byteLength > RANDOM_BYTES_MAX)
    throw new RangeError(
      `crypto.getRandomValues fills at most ${RANDOM_BYTES_MAX} bytes, not ${view.byteLength}`,
    )
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength)
  const next = nextIdBits()
  if (next === undefined) {
    realValues.call(platformCrypto, view as never)
    return view
  }
  fillRandom(next, bytes)
  return view
}

/** `Date` with the time of the window. Its instances are normal dates, with the same prototype and `instanceof`. */
const WindowDate = function WindowDate(this: unknown, ...parts: unknown[]): Date | string {
  if (new.target === undefined) return new NativeDate(now()).toString()
  const target = new.target === WindowDate ? NativeDate : new.target
  return Reflect.construct(NativeDate, parts.length === 0 ? [now()] : parts, target) as Date
} as unknown as DateConstructor

Object.defineProperties(WindowDate, {
  name: { value: 'Date' },
  length: { value: 7 },
  prototype: { value: NativeDate.prototype, writable: false },
  now: { value: now, writable: true, configurable: true },
  parse: { value: NativeDate.parse, writable: true, configurable: true },
  UTC: { value: NativeDate.UTC, writable: true, configurable: true },
})
