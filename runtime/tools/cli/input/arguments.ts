/**
 * Parsers for single arguments. Each returns the value or throws an error that says what was expected, before the command
 * does anything.
 */

import { InvalidArgumentError } from 'commander'
import { parseJsonWithBlobs } from '#actors/codec/blob.ts'
import { toErrorValue } from '#actors/codec/codec.ts'
import { ROUNDED, roundedIntegerIn } from '#actors/codec/rounded-integers.ts'
import { type Address, addressOf, encodeToken, parentOf } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import { parseDuration } from '#actors/options/duration.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { InspectQuery } from '#runtime/hosts/inspector-options.ts'
import { QUOTE_JSON } from '../output/json-help.ts'
import { printError } from '../output/output.ts'

/** Parses `500ms`, `10s`, `5m`, `1.5h` or `2d` to milliseconds. */
export function duration(text: string): number {
  const ms = parseDuration(text)
  if (ms === undefined) throw new InvalidArgumentError('expected a duration: 500ms, 10s, 5m, 1h30m or 2d.')
  return ms
}

/** Parses an ISO 8601 time, or a duration that means so long ago, to milliseconds since 1970. A time without a zone is UTC, as in tables. */
export function pastTime(text: string): number {
  // Numbers with units, such as `2h` or `1h 30m`, are a duration. Anything else must be a day with an optional time.
  if (/^([\d.]+ ?[a-z]+ ?)+$/.test(text)) return new SystemClock().now() - duration(text)
  const [, day, time = '00:00', zone = 'Z'] =
    /^(\d{4}-\d\d-\d\d)(?:[T ]([\d:.]+) ?(Z|[+-][\d:]+)?)?$/i.exec(text) ?? []
  const parsed = day === undefined ? Number.NaN : Date.parse(`${day}T${time}${zone}`)
  if (Number.isNaN(parsed))
    throw new InvalidArgumentError(
      'expected a time such as 2026-03-01 or 2026-03-01T12:00Z, or a duration such as 2h.',
    )
  return parsed
}

export function parseInteger(text: string): number {
  const number = Number(text)
  if (text.trim() === '' || !Number.isSafeInteger(number) || number < 0)
    throw new InvalidArgumentError('expected an integer, 0 or more.')
  return number
}

export function parsePositiveInteger(text: string): number {
  const number = parseInteger(text)
  if (number < 1) throw new InvalidArgumentError('expected an integer, 1 or more.')
  return number
}

/** A TCP port; 0 lets the system choose one. */
export function port(text: string): number {
  const number = parseInteger(text)
  if (number > 65_535) throw new InvalidArgumentError('expected a port, 0 to 65535.')
  return number
}

export function json(text: string): unknown {
  try {
    const value = parseJsonWithBlobs(text)
    const path = roundedIntegerIn(value)
    if (path !== undefined) printError(`warning: ${path === '' ? text.trim() : `'${path}'`} ${ROUNDED}`)
    return value
  } catch (error) {
    throw new InvalidArgumentError(`expected JSON: ${toErrorValue(error).message}. ${QUOTE_JSON}`)
  }
}

/** Parses the fields of an event besides its type. */
export function payload(text: string): Record<string, unknown> {
  const value = json(text)
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new InvalidArgumentError('expected a JSON object: the fields of the event.')
  if ('type' in value)
    throw new InvalidArgumentError(
      "the fields must not contain 'type': the event's type is the previous argument.",
    )
  return value as Record<string, unknown>
}

export function eventOf(type: string, fields: Record<string, unknown> = {}): ActorEvent {
  return { ...fields, type }
}

/**
 * Parses an actor's address: `order/o-1`, or a child's, `order/o-1/payment`. Encodes characters that need it; addresses
 * copied from the output of `list` are already encoded and stay unchanged.
 */
export function address(text: string): Address {
  const [type = '', key = '', ...below] = text.split('/').map(decodeToken)
  if (type === '' || key === '' || below.includes(''))
    throw new InvalidArgumentError('expected an actor: TYPE/KEY, as in order/o-1.')
  try {
    return [addressOf(type, key), ...below.map(encodeToken)].join('/')
  } catch (error) {
    throw new InvalidArgumentError(`${toErrorValue(error).message}.`)
  }
}

/**
 * Parses what an inspector shows: an actor `order/o-1`, a type `order`, or the actors in one of its states,
 * `order:approval`.
 */
export function inspectedActors(text: string): string | InspectQuery {
  if (text.includes('/')) {
    const actor = address(text)
    if (parentOf(actor) === undefined) return actor
    throw new InvalidArgumentError('expected a root actor; its children are shown with it.')
  }
  const [, type, state] = /^([^:]+)(?::(.+))?$/.exec(text) ?? []
  if (type === undefined)
    throw new InvalidArgumentError(
      'expected an actor (order/o-1), a type (order), or its state (order:paying).',
    )
  return state === undefined ? { type } : { type, state }
}

/** A non-empty string. An unset shell variable gives an empty argument, which is refused. */
export function nonEmpty(text: string): string {
  if (text.trim() === '') throw new InvalidArgumentError('expected a non-empty string.')
  return text
}

/** Collects the values of an option that may be repeated. */
export function each<Value>(read: (text: string) => Value) {
  return (text: string, before: readonly Value[] = []): readonly Value[] => [...before, read(text)]
}

function decodeToken(token: string): string {
  try {
    return decodeURIComponent(token)
  } catch {
    return token
  }
}
