/**
 * Wraps the sources of randomness and time that cannot be swapped for each step: a named import from `node:crypto` changes
 * only by `syncBuiltinESMExports`, which is slow. They are wrapped once instead, and a step pays only when it calls one.
 *
 * Invariants: outside a step, and with a callback, the real function gives the result. Inside a step it still runs first, so
 * that wrong arguments throw as they do elsewhere.
 */

import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { performance } from 'node:perf_hooks'
import { timeOfTask } from './async-date.ts'
import { type RandomBits, randomBelow, randomUuid } from './random.ts'

/** The running step. `at` and `bits` return undefined outside of one. */
export interface StepSources {
  at(): number | undefined
  bits(): RandomBits | undefined
  fill(next: RandomBits, bytes: Uint8Array): void
}

type AnyFunction = (this: unknown, ...parameters: unknown[]) => unknown

/** Gives the result inside a step, from the step's source and the result and parameters of the real call. */
type Replacement<Source> = (source: Source, real: never, parameters: never) => unknown

export function wrapPlatformSources({ at, bits, fill }: StepSources): void {
  wrap(crypto, bits, {
    randomUUID: next => randomUuid(next),
    randomUUIDv7: next => uuidV7(next, at()!),
    randomBytes: (next, bytes: Buffer) => {
      fill(next, bytes)
      return bytes
    },
    randomFillSync: (next, buffer: Fillable, [, offset, size]: [unknown, number?, number?]) => {
      fill(next, partOf(buffer, offset, size))
      return buffer
    },
    randomInt: (next, _, [first, second]: [number, number?]) =>
      second === undefined ? randomBelow(next, first) : first + randomBelow(next, second - first),
  })
  wrap(process.hrtime, at, { bigint: ms => BigInt(Math.floor(ms)) * 1_000_000n })
  wrap(process, at, { hrtime: (ms, _, [since]: [[number, number]?]) => hrtime(ms, since) })
  wrapTemporal(() => at() ?? timeOfTask())
  wrapTimeOrigin(at)
  wrapDateTimeFormat(at)
  syncBuiltinESMExports()
}

/** Skips functions that this version of Node.js does not have. */
function wrap<Source>(
  owner: object,
  source: () => Source | undefined,
  replacements: Readonly<Record<string, Replacement<Source>>>,
): void {
  for (const [name, replace] of Object.entries(replacements)) {
    const real = Reflect.get(owner, name) as AnyFunction | undefined
    if (typeof real !== 'function') continue
    const wrapper: AnyFunction = function (...parameters) {
      const result = real.apply(this, parameters)
      const found = typeof parameters.at(-1) === 'function' ? undefined : source()
      if (found === undefined) return result
      return replace(found, result as never, parameters as never)
    }
    Reflect.set(owner, name, Object.defineProperties(wrapper, ownProperties(real)))
  }
}

/** The properties that a wrapper takes over from the real function, such as `name`, `length` and `hrtime.bigint`. */
function ownProperties(real: AnyFunction): PropertyDescriptorMap {
  const { prototype: _, ...properties } = Object.getOwnPropertyDescriptors(real) as PropertyDescriptorMap
  return properties
}

type Fillable = ArrayBuffer | (ArrayBufferView & { readonly BYTES_PER_ELEMENT?: number })

/** Offset and size count elements of a typed array, and bytes otherwise. */
function partOf(buffer: Fillable, offset = 0, size?: number): Uint8Array {
  const isView = ArrayBuffer.isView(buffer)
  const all = isView
    ? new Uint8Array(buffer.buffer, buffer.byteOffset, buffer.byteLength)
    : new Uint8Array(buffer)
  const unit = (isView && buffer.BYTES_PER_ELEMENT) || 1
  const from = Math.trunc(offset * unit)
  return all.subarray(from, size === undefined ? undefined : from + size * unit)
}

/** A version 7 UUID: 12 hex digits of the time, the version digit, and then the rest of a version 4 UUID. */
function uuidV7(next: RandomBits, at: number): string {
  const time = Math.floor(at).toString(16).padStart(12, '0')
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUuid(next).slice(15)}`
}

/** The result of `process.hrtime` at the time `at`. Given an earlier result, it returns the difference. */
function hrtime(at: number, [seconds, nanoseconds] = [0, 0]): [number, number] {
  const left = Math.floor(at % 1_000) * 1e6 - nanoseconds
  const wholeSeconds = Math.floor(at / 1_000) - seconds
  return left < 0 ? [wholeSeconds - 1, left + 1e9] : [wholeSeconds, left]
}

function wrapTemporal(at: StepSources['at']): void {
  // Node.js can be built without `Temporal`.
  if (typeof Temporal === 'undefined') return
  const { Now, Instant } = Temporal
  const instant = (ms: number) => Instant.fromEpochMilliseconds(Math.floor(ms))
  const inZone =
    (convert: (zoned: Temporal.ZonedDateTime) => unknown): Replacement<number> =>
    (ms, _, [zone = Now.timeZoneId()]: [Temporal.TimeZoneLike?]) =>
      convert(instant(ms).toZonedDateTimeISO(zone))
  wrap(Now, at, {
    instant,
    zonedDateTimeISO: inZone(zoned => zoned),
    plainDateTimeISO: inZone(zoned => zoned.toPlainDateTime()),
    plainDateISO: inZone(zoned => zoned.toPlainDate()),
    plainTimeISO: inZone(zoned => zoned.toPlainTime()),
  })
}

/** In a step, `performance.now()` is the time of the command, and its sum with `timeOrigin` must be that time too. */
function wrapTimeOrigin(at: StepSources['at']): void {
  // Fake timers replace the global `performance`, so the real object comes from its module.
  const prototype: object = Object.getPrototypeOf(performance)
  const real = Object.getOwnPropertyDescriptor(prototype, 'timeOrigin')!.get!
  Reflect.defineProperty(prototype, 'timeOrigin', {
    get() {
      return at() === undefined ? real.call(this) : 0
    },
  })
}

/** Without a date, `format` and `formatToParts` read the system's clock. `format` is a getter of a bound function. */
function wrapDateTimeFormat(at: StepSources['at']): void {
  // Fake timers replace the class with one whose prototype inherits from the built-in one.
  const { prototype: given } = Intl.DateTimeFormat
  const prototype: Intl.DateTimeFormat = Object.hasOwn(given, 'format') ? given : Object.getPrototypeOf(given)
  const { formatToParts } = prototype
  const { get } = Object.getOwnPropertyDescriptor(prototype, 'format')!
  const wrappers = new WeakMap<object, AnyFunction>()
  function toParts(this: Intl.DateTimeFormat, date = at()): Intl.DateTimeFormatPart[] {
    return formatToParts.call(this, date)
  }
  // An assignment would throw under `--frozen-intrinsics`, and fail the import.
  Reflect.defineProperty(prototype, 'formatToParts', {
    value: Object.defineProperties(toParts, ownProperties(formatToParts as AnyFunction)),
  })
  Reflect.defineProperty(prototype, 'format', {
    get() {
      const format = get!.call(this) as AnyFunction
      return wrappers.getOrInsert(format, date => format(date === undefined ? at() : date))
    },
  })
}
