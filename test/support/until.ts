/**
 * Waits for conditions. A wait that times out fails with its condition, the last value or error that it saw, and the
 * stack of its caller.
 */
import { clearTimeout, setTimeout } from 'node:timers'
import { setTimeout as delay } from 'node:timers/promises'
import { inspect, isDeepStrictEqual } from 'node:util'
import { TIMEOUT_MS } from './timeouts.ts'

/** The polling interval backs off, to leave CPU for the work that is awaited. */
const LOOK_MS = { first: 2, last: 40, factor: 1.2 }
const COSTLY_LOOK_MS = { first: 20, last: 250, factor: 1.6 }

type Look<Value> = () => Promise<Value> | Value
type Found = object | string | number | bigint | true | null

interface Wait<Value> {
  /** Completes the sentence "waited for …". */
  readonly condition: string
  readonly look: Look<Value>
  readonly isMet: (value: Value) => boolean
  /** Describes the state when the wait has failed. By default, the last value is shown. */
  readonly seen?: (() => string) | undefined
  readonly pauses?: typeof LOOK_MS
}

/**
 * Calls `look` until it returns something other than undefined, and resolves with that. An error counts as undefined,
 * since a server may be down or a leader not yet elected.
 *
 * A comparison inside `look` hides the value from the failure message, so prefer `untilEqual` or `untilMatches`.
 *
 * @param seen returns context for the failure message.
 */
export function until<T extends Found>(
  look: Look<T | undefined>,
  seen?: () => string,
  pauses = LOOK_MS,
): Promise<T> {
  return poll({ condition: `${look}`, look, isMet: isDefined, seen, pauses }) as Promise<T>
}

/** Like `until`, with longer pauses. For a look that takes many requests or a process, and a condition that stays true. */
export function untilCostly<T extends Found>(look: Look<T | undefined>, seen?: () => string): Promise<T> {
  return until(look, seen, COSTLY_LOOK_MS)
}

/** Calls `look` until its result is deeply equal to `expected`. */
export async function untilEqual<Value>(look: Look<Value>, expected: NoInfer<Value>): Promise<void> {
  const condition = `${look} to return ${show(expected)}`
  await poll({ condition, look, isMet: value => isDeepStrictEqual(value, expected) })
}

/** Calls `look` until `isMet` accepts its result, and resolves with that result. */
export function untilMatches<Value>(look: Look<Value>, isMet: (value: Value) => boolean): Promise<Value> {
  return poll({ condition: `${look} to satisfy ${isMet}`, look, isMet })
}

/** Waits until a mocked function has been called at least `count` times. */
export function untilCalls(calls: { callCount(): number }, count: number): Promise<number> {
  return poll({
    condition: `${count} calls of a mocked function`,
    look: () => calls.callCount(),
    isMet: seen => seen >= count,
  })
}

/** Polls often, for a condition that is cheap to check and that is best described in words. */
export async function untilTrue(condition: string, holds: () => boolean, seen?: () => string): Promise<void> {
  await poll({ condition, look: holds, isMet: Boolean, seen, pauses: { first: 2, last: 2, factor: 1 } })
}

/** Awaits a promise, and fails instead of hanging if it never settles. */
export async function ended<T>(
  promise: Promise<T>,
  what = 'a promise to settle',
  seen?: () => string,
): Promise<T> {
  const failure = new Error()
  let timer: NodeJS.Timeout | undefined
  const timedOut = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(describe(failure, what, seen?.() ?? 'it is pending')), TIMEOUT_MS)
  })
  return await Promise.race([promise, timedOut]).finally(() => clearTimeout(timer))
}

async function poll<Value>({ condition, look, isMet, seen, pauses = LOOK_MS }: Wait<Value>): Promise<Value> {
  // The error is made now, while the caller is still on the stack.
  const failure = new Error()
  const end = performance.now() + TIMEOUT_MS
  let last: { readonly value: Value } | undefined
  for (let pauseMs = pauses.first; ; pauseMs = Math.min(pauses.last, pauseMs * pauses.factor)) {
    let cause: unknown
    try {
      last = { value: await look() }
      if (isMet(last.value)) return last.value
    } catch (error) {
      cause = error
    }
    if (performance.now() > end) {
      const lastValue = last === undefined ? 'no value' : show(last.value)
      const lastError = cause === undefined ? '' : `\nthe last look failed with: ${cause}`
      throw Object.assign(describe(failure, condition, (seen?.() ?? lastValue) + lastError), { cause })
    }
    await delay(pauseMs)
  }
}

function describe(failure: Error, condition: string, seen: string): Error {
  const message = `waited ${TIMEOUT_MS / 1_000} s for ${condition}\nlast seen: ${seen}`
  const frames = String(failure.stack).split('\n').slice(1)
  return Object.assign(failure, { message, stack: [`Error: ${message}`, ...frames].join('\n') })
}

function isDefined(value: unknown): boolean {
  return value !== undefined
}

function show(value: unknown): string {
  return inspect(value, { depth: 4 })
}
