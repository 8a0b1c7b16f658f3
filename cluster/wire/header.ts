/**
 * Headers and bodies of commands in the wire protocol (docs/reference/wire-protocol.md). In header values, `%` and
 * everything but printable ASCII is percent-encoded as UTF-8. Header names are case-insensitive, because some clients change
 * their case.
 *
 * To add a header: name it here, write it in `command-message.ts`, read it in `read-command.ts`.
 */

import { MsgHdrsImpl } from '@nats-io/transport-node'
import { parseJsonWithBlobs } from '#actors/codec/blob.ts'
import { decodeReceived, takePayload, toErrorValue } from '#actors/codec/codec.ts'
import { assertExactIntegers } from '#actors/codec/rounded-integers.ts'
import { nearMiss } from '#actors/util/similar-names.ts'

export const HEADER = {
  contentType: 'content-type',
  /** JetStream's own: within a time window a second message with the same id is not stored. */
  messageId: 'Nats-Msg-Id',
  commandId: 'Perdure-Command-Id',
  /** The path of a child below its root. */
  child: 'Perdure-Child',
  /** Subject for the reply. */
  reply: 'Perdure-Reply',
  /** A state's path, `#tag` or `done`: the owner may wait for that state before it answers. */
  until: 'Perdure-Until',
  /**
   * Asks for a reply without the state's decoded contents. Only Perdure's own clients send it, since they decode the
   * state themselves.
   */
  bare: 'Perdure-Bare',
  /** With a reply subject: an actor that has failed keeps the event, as it does without one. */
  hold: 'Perdure-Hold',
  /** An event is refused unless its actor is running. */
  ifActive: 'Perdure-If-Active',
  /** The command is refused if its actor has changed since this state (actors/model/seen.ts). */
  seen: 'Perdure-Seen',
  /** Milliseconds. */
  delay: 'Perdure-Delay',
  /** Input to create the actor with, if it does not exist: JSON text, or MessagePack as base64url. */
  start: 'Perdure-Start',
  /** The newest version of the type that the sender has. */
  version: 'Perdure-Version',
  /** Who asked for the command (actors/model/caller.ts). */
  caller: 'Perdure-Caller',
  /** Set by a restore: when the original cluster stored the command, in ms since 1970. */
  storedAt: 'Perdure-Stored-At',
  traceparent: 'traceparent',
  tracestate: 'tracestate',
  baggage: 'baggage',
} as const

export const JSON_TYPE = 'application/json'
export const MSGPACK_TYPE = 'application/msgpack'

/** A message's headers as the NATS client gives them. */
export type RawHeaders = Iterable<readonly [name: string, values: readonly string[]]>

/** The headers known here. If one is given twice, the first counts. */
export type HeaderFields = Readonly<Fields>

/** The key in `HEADER` for each header name. A name is listed as it is usually written, and in lower case. */
const FIELDS = new Map(
  Object.entries(HEADER).flatMap(([field, name]) =>
    [name, name.toLowerCase()].map(written => [written, field as keyof typeof HEADER] as const),
  ),
)

/** `misspelled`: the name of a header that is a near miss of one of these. */
type Fields = Partial<Record<keyof typeof HEADER | 'misspelled', string>>

export function headerFields(headers: RawHeaders | undefined): HeaderFields {
  const fields: Fields = {}
  for (const [name, [value]] of headers ?? []) if (value !== undefined) put(fields, name, value)
  return fields
}

/** Reads headers from lines of `name:value`. */
export function fieldsIn(text: string): HeaderFields {
  const fields: Fields = {}
  for (let at = 0; at < text.length;) {
    const next = text.indexOf('\n', at)
    const end = next === -1 ? text.length : next
    const colon = text.indexOf(':', at)
    if (colon > at && colon < end) put(fields, text.slice(at, colon), text.slice(colon + 1, end))
    at = end + 1
  }
  return fields
}

function put(fields: Fields, name: string, value: string): void {
  const field = FIELDS.get(name) ?? FIELDS.get(name.toLowerCase())
  if (value === '') return
  if (field !== undefined) fields[field] ??= value
  else if (intendedHeader(name) !== undefined) fields.misspelled ??= name
}

const PREFIX = 'perdure-'
const OWN_HEADERS = Object.values(HEADER).filter(name => name.toLowerCase().startsWith(PREFIX))

/**
 * Returns the known header that a name beginning with `Perdure-` is a near miss of, if any. Only what follows the
 * prefix is compared.
 */
export function intendedHeader(name: string, known: readonly string[] = OWN_HEADERS): string | undefined {
  if (!/^perdure[-_].{1,64}$/i.test(name)) return undefined
  const rest = (header: string) => header.slice(PREFIX.length).toLowerCase().replaceAll('-', '_')
  const names = known.map(rest)
  // `Perdure-Children` and `Perdure-Child-Id` count as misspellings of `Perdure-Child` too.
  const meant = nearMiss(rest(name).replace(/^child(?:ren|_?id)$/, 'child'), names)
  return meant === undefined ? undefined : known[names.indexOf(meant)]
}

/** Percent-encodes a text for use as a header's value. */
export function headerText(text: string): string {
  // The two ranges cover printable ASCII, except for the space and `%`.
  return /[^!-$&-~]/.test(text) ? text.replace(/[^!-$&-~]+/g, encodeURIComponent) : text
}

/** Decodes a header's value. Returns undefined if its percent-encoding is invalid. */
export function textOf(header: string): string | undefined {
  if (!header.includes('%')) return header
  try {
    return decodeURIComponent(header)
  } catch {
    return undefined
  }
}

/**
 * Headers encoded at once, for frequent messages. The client's own headers keep a list of values for each name, and search these
 * lists for each header that is set.
 *
 * Only for sending. Values must be printable ASCII without line breaks.
 */
export class EncodedHeaders extends MsgHdrsImpl {
  readonly #bytes: Uint8Array

  constructor(fields: readonly (readonly [name: string, value: string])[]) {
    super()
    let text = 'NATS/1.0\r\n'
    for (const [name, value] of fields) text += `${name}: ${value}\r\n`
    this.#bytes = Buffer.from(`${text}\r\n`, 'latin1')
  }

  override encode(): Uint8Array {
    return this.#bytes
  }
}

export type Read =
  /** The value as it will be read back after storing; `bytes`: its encoded size. */
  { readonly value: unknown; readonly bytes: number } | { readonly expected: string; readonly found: string }

/**
 * Decodes a body, or an input in a header.
 * @param type content type; absent: JSON
 * @param isExact whether to refuse JSON with an integer that parsing would round
 */
export function readBody(bytes: Uint8Array, type: string = JSON_TYPE, isExact = false): Read {
  const media = type === MSGPACK_TYPE ? type : type.split(';', 1)[0]!.trim().toLowerCase()
  if (media !== JSON_TYPE && media !== MSGPACK_TYPE)
    return { expected: `content-type ${JSON_TYPE} or ${MSGPACK_TYPE}`, found: `'${type}'` }
  try {
    // The value was just parsed and nobody else has it, so `true` spares a copy.
    return takePayload(media === JSON_TYPE ? fromJson(bytes, isExact) : decodeReceived(bytes), true)
  } catch (error) {
    return { expected: `a body of ${media}`, found: toErrorValue(error).message }
  }
}

function fromJson(bytes: Uint8Array, isExact: boolean): unknown {
  if (bytes.length === 0) throw new Error('an empty body')
  const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes)
  if (isExact) assertExactIntegers(text)
  return parseJsonWithBlobs(text)
}
