/**
 * Hides what viewers must not see, and writes messages as text. Everything sent to a viewer passes here.
 *
 * Invariant: if a sanitizer fails, less is shown, never more.
 */

import { toErrorValue, toJson } from '#actors/codec/codec.ts'
import { type Address, Reference } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { HostLogger } from '#runtime/core/util/default-logger.ts'
import { redacted } from '#runtime/core/util/redacted-value.ts'
import type { Inspection } from '#runtime/hosts/inspector-options.ts'
import { MESSAGE_BYTES_MAX, type Message } from './protocol.ts'

export class Redactor {
  readonly #inspection: Inspection
  readonly #logger: Pick<HostLogger, 'warn'>

  constructor(inspection: Inspection, logger: Pick<HostLogger, 'warn'>) {
    this.#inspection = inspection
    this.#logger = logger
  }

  /** A message as JSON text, without its payload if that is too long or cannot be encoded. */
  text(message: Message): string {
    let why = 'cannot be encoded as JSON'
    try {
      const text = toJson(withoutUndefined(this.#redacted(message)))
      const bytes = Buffer.byteLength(text)
      if (bytes <= MESSAGE_BYTES_MAX) return text
      why = `${bytes} bytes`
    } catch {
      // The viewer gets the reason in place of the payload.
    }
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
    this.#logger.warn(
      { actor: address, error: toErrorValue(error) },
      'an inspector sanitizer threw an error; the value is not shown',
    )
    return '[omitted: the sanitizer threw an error]'
  }

  /** Replaces the configured fields in payloads; the message's own fields stay. */
  #redacted(message: Message): object {
    const { redact } = this.#inspection
    const hide = (value: unknown) => (redact.size === 0 ? value : redacted(value, redact))
    const { address, error: thrown } = message.perdure
    // The error of a failed step is in no event, so it is wrapped in one for the application's sanitizer.
    const sanitized = thrown && this.event({ type: 'xstate.error', error: thrown }, address).error
    const perdure = { ...message.perdure, error: hide(sanitized) }
    const shown = { ...message, ...('event' in message && { event: hide(message.event) }), perdure }
    if (message.type === '@xstate.event') return shown
    const { context, output, error } = message.snapshot
    return {
      ...shown,
      snapshot: { ...message.snapshot, context: hide(context), output: hide(output), error: hide(error) },
    }
  }
}

/** Copies a value without its undefined fields, which `toJson` would show to viewers as `{"$undefined":true}`. */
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
