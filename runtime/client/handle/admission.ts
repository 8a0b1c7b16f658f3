/**
 * Checks what callers pass in: events, inputs, ids, waits. Payloads are encoded and decoded once, so the engine gets the value that a
 * replay will read from the journal.
 */

import { type PayloadCopy, takeIncoming } from '../../../actors/codec/codec.js'
import {
  InvalidEventError,
  InvalidKeyError,
  UnserialisableError,
  ValueTooLargeError,
} from '../../../actors/errors/errors.js'
import { DELAY_MS_MAX, type Limits, TIMEOUT_MS_MAX } from '../../../actors/limits/limits.js'
import type { Address } from '../../../actors/model/address.js'
import type { ActorEvent } from '../../../actors/model/command.js'
import { COMMAND_ID_CHARS_MAX } from '../../../actors/model/command.js'
import type { Behavior } from '../../../actors/model/definition.js'
import { A_DURATION, type Duration, toMs } from '../../../actors/options/duration.js'
import type { WarningLogger } from '../../../actors/options/option-names.js'
import { isReservedType } from '../../../machines/index.js'
import { mapMaybePromise } from '../../util/map-maybe-promise.js'

/** Whether the command was applied before. Then no schema refuses it, though one may have changed or depend on the time. */
export type IsRepeat = () => boolean | Promise<boolean>

/** @throws InvalidEventError, TooLargeError */
export function admitEvent(
  actor: Address,
  event: unknown,
  of: Behavior,
  limits: Limits,
  logger?: WarningLogger,
  isRepeat?: IsRepeat,
): ActorEvent | Promise<ActorEvent> {
  if (typeof event !== 'object' || event === null || Array.isArray(event))
    throw new InvalidEventError(
      actor,
      "an event: an object with a 'type'",
      Array.isArray(event) ? 'an array' : describe(event),
    )
  const { type } = event as { type?: unknown }
  if (typeof type !== 'string' || type === '')
    throw new InvalidEventError(actor, "an event with a non-empty string as its 'type'", describe(type))
  if (isReservedType(type))
    throw new InvalidEventError(actor, 'an application event type', `'${type}', which is reserved`)
  const stored = admitPayload(
    actor,
    'the event',
    of.packEvent?.(event as ActorEvent) ?? event,
    limits,
  ) as ActorEvent
  return checked(actor, stored, `'${type}' to match its schema`, of.checkEvent(stored, logger), isRepeat)
}

/** @throws InvalidEventError, TooLargeError */
export function admitInput(
  actor: Address,
  input: unknown,
  of: Behavior,
  limits: Limits,
  logger?: WarningLogger,
  isRepeat?: IsRepeat,
): unknown {
  const stored = admitPayload(actor, 'the input', of.packInput?.(input) ?? input, limits)
  return checked(actor, stored, 'the input to match its schema', of.checkInput(stored, logger), isRepeat)
}

/** The value, once its schema has accepted it. Synchronous unless the schema is asynchronous, or has refused it and a runtime must be asked. */
function checked<Given>(
  actor: Address,
  given: Given,
  expected: string,
  wrong: string | undefined | Promise<string | undefined>,
  isRepeat: IsRepeat | undefined,
): Given | Promise<Given> {
  if (wrong instanceof Promise) return wrong.then(found => checked(actor, given, expected, found, isRepeat))
  if (wrong === undefined) return given
  return mapMaybePromise(isRepeat?.() ?? false, isApplied => {
    if (!isApplied) throw new InvalidEventError(actor, expected, wrong)
    return given
  })
}

/** @throws InvalidKeyError */
export function admitCommandId(actor: Address, id: string): string {
  if (typeof id !== 'string' || id === '')
    throw new InvalidKeyError('command id', 'a non-empty string', describe(id), actor)
  if (id.length > COMMAND_ID_CHARS_MAX)
    throw new InvalidKeyError(
      'command id',
      `at most ${COMMAND_ID_CHARS_MAX} characters`,
      `${id.length}`,
      actor,
    )
  return id
}

/** @throws InvalidEventError, TooLargeError */
export function admitReason(actor: Address, reason: string, limits: Limits): string {
  if (typeof reason !== 'string' || reason.trim() === '')
    throw new InvalidEventError(actor, 'a string as the reason', describe(reason))
  return admitPayload(actor, 'the reason', reason, limits) as string
}

/** A delay is stored as a timer of the actor, so it may be as long as any timer. @throws InvalidEventError */
export function admitDelay(actor: Address, delay: Duration): number {
  return admitDuration(actor, 'a delay', delay, DELAY_MS_MAX)
}

/** @throws InvalidEventError */
export function admitWait(actor: Address, what: string, wait: Duration): number {
  return admitDuration(actor, what, wait, TIMEOUT_MS_MAX)
}

function admitDuration(actor: Address, what: string, given: Duration, maxMs: number): number {
  const ms: unknown = toMs(given)
  if (typeof ms === 'number' && ms >= 0 && ms <= maxMs) return ms
  const expected = `${what} between 0 and ${maxMs} ms`
  throw typeof ms === 'string'
    ? new InvalidEventError(actor, `${expected}, as ${A_DURATION}`, `'${ms}'`)
    : new InvalidEventError(actor, expected, describe(ms))
}

/** @param take `takePayload` for a value that is not part of a command, so that its blobs would not be stored. */
export function admitPayload(
  actor: Address,
  what: string,
  value: unknown,
  limits: Limits,
  take: (value: unknown) => PayloadCopy = takeIncoming,
): unknown {
  const { payloadBytesMax } = limits
  let taken: PayloadCopy
  try {
    taken = take(value)
  } catch (error) {
    if (error instanceof UnserialisableError)
      throw new InvalidEventError(actor, `${what} to be storable`, error.message)
    throw error
  }
  if (taken.bytes > payloadBytesMax) throw new ValueTooLargeError(actor, what, taken.bytes, payloadBytesMax)
  return taken.value
}

function describe(value: unknown): string {
  if (typeof value === 'string' && value.trim() === '') return 'an empty one'
  return value === null || typeof value === 'number' || typeof value === 'boolean'
    ? String(value)
    : typeof value
}
