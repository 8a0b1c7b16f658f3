/**
 * Hides what viewers must not see, and writes messages as text. Everything sent to a viewer passes here.
 *
 * Invariant: if a sanitizer fails, less is shown, never more.
 */

import { toErrorValue, toJson } from '../../actors/codec/codec.js'
import { type Address, Reference } from '../../actors/model/address.js'
import type { ActorEvent } from '../../actors/model/command.js'
import { redacted } from '../api/common/redaction.js'
import type { Inspection } from './options.js'
import type { Message } from './protocol.js'

export class Redactor {
  readonly #inspection: Inspection
  readonly #bytesMax: number
  readonly #warn: (fields: object, message: string) => void

  constructor(inspection: Inspection, bytesMax: number, warn: (fields: object, message: string) => void) {
    this.#inspection = inspection
    this.#bytesMax = bytesMax
    this.#warn = warn
  }

  /** A message as JSON text, without its payload if that is too long or cannot be encoded. */
  text(message: Message): string {
    const text = this.#written(message)
    if (text !== undefined && text.length <= this.#bytesMax) return text
    const why = text === undefined ? 'cannot be encoded as JSON' : `${text.length} characters`
    return toJson(withoutPayload(message, `[omitted: ${why}]`))
  }

  context(context: unknown, address: Address): unknown {
    try {
      return this.#inspection.sanitizeContext(context, address)
    } catch (error) {
      return this.#failed(error, address)
    }
  }

  event(event: ActorEvent, address: Address): ActorEvent {
    try {
      return this.#inspection.sanitizeEvent(event, address)
    } catch (error) {
      this.#failed(error, address)
      return { type: event.type }
    }
  }

  #failed(error: unknown, address: Address): string {
    this.#warn(
      { actor: address, error: toErrorValue(error) },
      'an inspector sanitizer threw an error; the value is not shown',
    )
    return '[omitted: the sanitizer threw an error]'
  }

  #written(message: Message): string | undefined {
    try {
      return toJson(withoutUndefined(this.#redacted(message)))
    } catch {
      return undefined
    }
  }

  /** Replaces the configured fields in payloads; the message's own fields stay. */
  #redacted(message: Message): object {
    const { perdure } = message
    const { error } = perdure
    const redactedError = error && this.event({ type: 'xstate.error', error }, perdure.address).error
    const origin = { ...perdure, error: this.#hidden(redactedError) }
    const event = 'event' in message ? { event: this.#hidden(message.event) } : {}
    if (message.type === '@xstate.event') return { ...message, ...event, perdure: origin }
    const { context, output, error: failure } = message.snapshot
    const snapshot = {
      ...message.snapshot,
      context: this.#hidden(context),
      output: this.#hidden(output),
      error: this.#hidden(failure),
    }
    return { ...message, ...event, snapshot, perdure: origin }
  }

  #hidden(value: unknown): unknown {
    const { redact } = this.#inspection
    return redact.size === 0 ? value : redacted(value, redact)
  }
}

function withoutUndefined(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || value instanceof Reference) return value
  if (Array.isArray(value)) return value.map(withoutUndefined)
  if (value instanceof Map) return new Map([...value].map(([key, item]) => [key, withoutUndefined(item)]))
  if (value instanceof Set) return new Set([...value].map(withoutUndefined))
  if (value instanceof Error) return withoutUndefined({ ...toErrorValue(value) })
  const prototype: unknown = Object.getPrototypeOf(value)
  if (prototype !== Object.prototype && prototype !== null) return value
  const entries = Object.entries(value).filter(([, item]) => item !== undefined)
  return Object.fromEntries(entries.map(([key, item]) => [key, withoutUndefined(item)]))
}

/** The message without its payload, with a note that says why. */
function withoutPayload(message: Message, note: string): object {
  const { type, rootId, sessionId, createdAt, id, _version, perdure } = message
  const { address, kind, seq, position, version } = perdure
  const origin = { address, kind, seq, position, version }
  const head = { type, rootId, sessionId, createdAt, id, _version, perdure: origin }
  if (message.type === '@xstate.event') return { ...head, event: { type: message.event.type, note } }
  const { status, value = {} } = message.snapshot
  const snapshot = { status, value, context: { note } }
  if (message.type === '@xstate.actor') return { ...head, name: message.name, snapshot }
  return { ...head, event: { type: message.event.type }, snapshot }
}
