/**
 * Computes the queue, key and priority of an attempt, each of which may be a function of its input. They are never
 * stored: no step depends on them, so the functions may change at any restart.
 */

import { inspect, types } from 'node:util'
import { copyKnown, toErrorValue } from '#actors/codec/codec.ts'
import { stackOf } from '#actors/codec/error-value.ts'
import type { Failure } from '#actors/model/command.ts'
import type { ActivityPolicy, InputFunction } from '#actors/model/logic.ts'

/** Keys and names are part of the messages between shards. */
const NAME_CHARS_MAX = 256

export interface Route {
  readonly queue: string | undefined
  /** Empty unless `limitKey` is a function. */
  readonly key: string
  readonly priority: number
}

const A_NAME = `a string of 1 to ${NAME_CHARS_MAX} characters`

/** Returns the final failure of the activity if a function throws or returns an invalid value. */
export function routeOf(src: string, policy: ActivityPolicy, input: unknown): Route | Failure {
  const { queue, priority = 0, throttle } = policy
  const key = throttle?.key
  try {
    return {
      queue: typeof queue === 'function' ? computed('queue', queue, input, asName, A_NAME) : queue,
      key: typeof key === 'function' ? computed('limitKey', key, input, asKey, `a number or ${A_NAME}`) : '',
      priority:
        typeof priority === 'function'
          ? computed('priority', priority, input, asNumber, 'a finite number')
          : priority,
    }
  } catch (thrown) {
    const { message, cause } = thrown as Error
    const error = new Error(`activity '${src}' was not run: ${message}`, cause === undefined ? {} : { cause })
    Object.assign(error, { name: 'InvalidDefinition', code: 'InvalidDefinition' })
    return { status: 'error', error: toErrorValue(error), retry: false, stack: stackOf(error) }
  }
}

function computed<Value>(
  option: string,
  compute: InputFunction,
  input: unknown,
  convert: (value: unknown) => Value | undefined,
  expected: string,
): Value {
  let returned: unknown
  try {
    returned = compute(copyKnown(input))
  } catch (cause) {
    throw new Error(`its ${option} function threw: ${toErrorValue(cause).message}`, { cause })
  }
  const value = convert(returned)
  if (value !== undefined) return value
  // The promise of an async function is refused, and must not cause an unhandled rejection later.
  if (types.isPromise(returned)) returned.catch(() => {})
  const found = types.isPromise(returned)
    ? 'a promise'
    : inspect(returned, {
        depth: 0,
        maxStringLength: 40,
        maxArrayLength: 3,
        breakLength: Number.POSITIVE_INFINITY,
      })
  throw new Error(`its ${option} function must return ${expected}, found ${found}`)
}

function asName(value: unknown): string | undefined {
  return typeof value === 'string' && value !== '' && value.length <= NAME_CHARS_MAX ? value : undefined
}

function asKey(value: unknown): string | undefined {
  return asName(typeof value === 'bigint' || Number.isFinite(value) ? String(value) : value)
}

function asNumber(value: unknown): number | undefined {
  return Number.isFinite(value) ? (value as number) : undefined
}
