/**
 * Reads a message of the command stream as a command. Any client may have published the message, so each part is
 * checked: the subject, the headers and the body (docs/reference/wire-protocol.md).
 *
 * Suppose that a client publishes a body that is not JSON. The message is already in the stream, and the shard must get
 * past it. So the result is a placeholder command that holds the message's bytes, together with a **refusal**, which is
 * the error that says what was expected and what was found. The shard stores both as a dead letter.
 *
 * Invariants: `readCommand` never throws, and every command that it returns can be stored, refused or not.
 */

import {
  InvalidEventError,
  InvalidKeyError,
  PerdureError,
  ValueTooLargeError,
} from '#actors/errors/errors.ts'
import { DELAY_MS_MAX, type Limits } from '#actors/limits/limits.ts'
import { ADDRESS_TOKEN_BYTES_MAX, type Address, decodeToken, encodeToken } from '#actors/model/address.ts'
import { callerIn } from '#actors/model/caller.ts'
import type { ActorEvent, Command, Operation } from '#actors/model/command.ts'
import { COMMAND_ID_CHARS_MAX, IF_ACTIVE } from '#actors/model/command.ts'
import { joinTrace } from '#actors/model/trace-context.ts'
import { toMs } from '#actors/options/duration.ts'
import { type HeaderFields, intendedHeader, JSON_TYPE, MSGPACK_TYPE, readBody, textOf } from './header.ts'

/** A message as the stream stores it. */
export interface StoredMessage {
  readonly subject: string
  /** Its sequence in the stream. */
  readonly sequence: number
  /** Index of the command in a group. */
  readonly item?: number
  readonly fields: HeaderFields
  /** Set when the headers cannot be parsed: clients may send any bytes. */
  readonly headersError?: string
  readonly body: Uint8Array
}

export interface ReadDeps {
  /** Name of the cluster. */
  readonly name: string
  /** Identifies the stream. It becomes part of the id of a command whose sender has given none. */
  readonly identity: string
  readonly limits: Limits
}

export interface ReadCommand {
  /** If the message is refused, this is a placeholder whose event holds what was sent. */
  readonly command: Command
  readonly refusal?: PerdureError
  /** Subject for the reply; absent: no reply is expected. */
  readonly replyTo?: string
  /** The state that the reply may wait for. */
  readonly until?: string
  /** Whether the reply may hold only value, tags and status of the state. */
  readonly isCompact?: boolean
  /** Whether an actor that has failed keeps the event. */
  readonly holdIfFailed?: boolean
}

/** A part of a command, or the error it is refused with. */
type Part<Value> = Value | PerdureError

type Envelope = Pick<Command, 'commandId' | 'target'>

type ReplyOptions = Omit<ReadCommand, 'command' | 'refusal'>

/** The options of a command without a reply. It also serves as the empty object for an option that is absent. */
const NO_REPLY: ReplyOptions = {}

/** What follows `<name>.r.` in the subject for a reply: two or three tokens, without wildcards. */
const REPLY_TOKENS = /^[^\s.*>]+(\.[^\s.*>]+){1,2}$/

/** Type of the event that holds what could not be read. No actor accepts it. */
const UNREADABLE = '$unreadable'

export function readCommand(message: StoredMessage, deps: ReadDeps): ReadCommand {
  // Each reader below returns its part or a refusal. A refused message still needs an address and an id for its dead
  // letter, so invalid ones are replaced. Its sender is told of the refusal if the reply subject is valid.
  const { fields } = message
  const target = targetOf(message.subject, fields, deps)
  const address = isRefusal(target) ? placeholderAddress(message.subject) : target
  const id = readCommandId(address, fields, message, deps)
  const replyTo = readReplyHeader(address, fields, deps)
  const until = readUntilHeader(address, fields)
  const replyOptions =
    isRefusal(replyTo) || replyTo === undefined ? NO_REPLY : replyOptionsOf(replyTo, until, fields)
  const commandId = isRefusal(id) ? idFromSequence(message, deps) : id
  // The body is read only if the subject and the headers are valid.
  const refusal = firstRefusal(target, id, replyTo, until) ?? headersRefusal(address, message)
  const outcome = refusal ?? readBodyAsCommand(message.body, fields, { commandId, target: address }, deps)
  if (!isRefusal(outcome)) {
    let command = fields.storedAt === undefined ? outcome : withStoredTime(outcome, fields.storedAt)
    command = withIfActive(command, fields)
    if (fields.seen !== undefined) command = { seen: fields.seen, ...command }
    command = withCaller(command, fields)
    command = withCallerVersion(command, fields)
    command = withTrace(command, fields)
    return { command, ...replyOptions }
  }
  const placeholder: Command = {
    kind: 'message',
    commandId,
    target: address,
    event: unreadableEvent(message),
  }
  return { command: withTrace(placeholder, fields), refusal: outcome, ...replyOptions }
}

function isRefusal(part: unknown): part is PerdureError {
  return part instanceof PerdureError
}

function firstRefusal(...parts: readonly unknown[]): PerdureError | undefined {
  return parts.find(isRefusal)
}

function withCallerVersion(command: Command, { version }: HeaderFields): Command {
  return version === undefined ? command : { callerVersion: textOf(version) ?? version, ...command }
}

/** Adds the time at which the command was first stored, which a restore sets. A malformed time is ignored. */
function withStoredTime(command: Command, header: string): Command {
  return /^\d{1,15}$/.test(header) ? { storedAt: Number(header), ...command } : command
}

function withIfActive(command: Command, { ifActive }: HeaderFields): Command {
  return ifActive === undefined || command.kind !== 'message' ? command : { onlyIf: IF_ACTIVE, ...command }
}

function withCaller(command: Command, fields: HeaderFields): Command {
  const caller = callerIn(fields.caller)
  return caller === undefined ? command : { caller, ...command }
}

function withTrace(command: Command, fields: HeaderFields): Command {
  const trace = joinTrace(fields)
  return trace === undefined ? command : { trace, ...command }
}

/**
 * Returns the address that a message is for. The subject `<name>.shard.<number>.<type>.<key>` names the root actor, and
 * the header `Perdure-Child` may name a descendant of it.
 */
export function targetOf(
  subject: string,
  { child }: HeaderFields,
  { limits }: Pick<ReadDeps, 'limits'>,
): Part<Address> {
  const parts = subject.split('.')
  const [, , , type = '', key = ''] = parts
  const isRoot = child === undefined && parts.length === 5
  // Fast path: most commands are for a root actor with a valid address. `join` gives a flat string, which is faster to
  // hash and to encode.
  if (isRoot && isToken(type) && isToken(key)) return [type, key].join('/')
  const path = child === undefined ? [] : child.split('/')
  const tokens = [type, key, ...path]
  const invalidToken = tokens.find(token => !isToken(token))
  if (invalidToken !== undefined) {
    const what = invalidToken === type ? 'type' : invalidToken === key ? 'key' : 'Perdure-Child'
    const expected = `A–Z a–z 0–9 _ - ~ : and all else percent-encoded, at most ${ADDRESS_TOKEN_BYTES_MAX} bytes`
    return new InvalidKeyError(what, expected, `'${invalidToken}'`, placeholderAddress(subject))
  }
  if (parts.length <= 5 && path.length <= limits.childDepthMax) return tokens.join('/')
  // Each token is valid, but there are too many of them.
  const expected = `a type, a key and at most ${limits.childDepthMax} levels of children`
  const found = `'${subject}' with child '${child ?? ''}'`
  return new InvalidKeyError('address', expected, found, placeholderAddress(subject))
}

/** Whether the token is the one valid encoding of its text. */
function isToken(token: string): boolean {
  if (token === '' || token.length > ADDRESS_TOKEN_BYTES_MAX) return false
  if (!token.includes('%')) return encodeToken(token) === token
  try {
    return encodeToken(decodeToken(token)) === token
  } catch {
    return false
  }
}

/** Returns the address under which a message with an invalid target is refused. It shows the subject's type and key. */
function placeholderAddress(subject: string): Address {
  const [type = '', ...key] = subject.split('.').slice(3)
  return [type, key.join('.')]
    .map(token => (isToken(token) ? token : encodeToken(token.toWellFormed())))
    .join('/')
}

/** Returns the refusal for a misspelled header or for headers that cannot be parsed, if the message has either. */
function headersRefusal(
  address: Address,
  { headersError: found, fields }: StoredMessage,
): PerdureError | undefined {
  const { misspelled } = fields
  if (misspelled !== undefined)
    return new InvalidEventError(address, `the header ${intendedHeader(misspelled)}`, `'${misspelled}'`)
  return found === undefined ? undefined : new InvalidEventError(address, 'valid NATS headers', found)
}

/**
 * Returns the command's id: the header `Perdure-Command-Id`, or else the message's `Nats-Msg-Id`, or else an id that is
 * made from the message's place in the stream.
 */
function readCommandId(
  address: Address,
  { commandId, messageId }: HeaderFields,
  message: StoredMessage,
  deps: ReadDeps,
): Part<string> {
  // A message id must be unique among all actors, so it may begin with the address. That prefix is dropped.
  const raw =
    commandId ?? (messageId?.startsWith(`${address}/`) ? messageId.slice(address.length + 1) : messageId)
  if (raw === undefined) return idFromSequence(message, deps)
  const id = textOf(raw)
  const max = COMMAND_ID_CHARS_MAX
  if (id !== undefined && id !== '' && id.length <= max) return id
  const found = id === undefined ? `'${raw}'` : `${id.length} characters`
  const expected = `1 to ${max} characters, with '%' and anything but printable ASCII percent-encoded`
  return new InvalidKeyError('command id', expected, found, address)
}

/** Makes an id from the message's place in the stream, so that every reading of the message gives the same id. */
function idFromSequence({ sequence, item }: StoredMessage, { identity }: ReadDeps): string {
  return item === undefined ? `${identity}.${sequence}` : `${identity}.${sequence}.${item}`
}

/**
 * Returns the subject for the reply, if the sender wants one. Only the cluster's subjects for replies are accepted.
 * Otherwise a client could make a member publish to a subject that the client itself may not use.
 */
function readReplyHeader(
  address: Address,
  { reply }: HeaderFields,
  { name }: ReadDeps,
): Part<string | undefined> {
  if (reply === undefined) return undefined
  const prefix = `${name}.r.`
  if (reply.startsWith(prefix) && REPLY_TOKENS.test(reply.slice(prefix.length))) return reply
  return new InvalidEventError(address, `a Perdure-Reply of ${prefix}<client>.<token>`, `'${reply}'`)
}

function readUntilHeader(address: Address, { until }: HeaderFields): Part<string | undefined> {
  if (until === undefined) return undefined
  const text = textOf(until)
  // A lone `#` would be a tag without a name.
  if (text !== undefined && text !== '#') return text
  const expected =
    "a Perdure-Until that is a state's path 'a.b', '#tag' or 'done', percent-encoded where needed"
  return new InvalidEventError(address, expected, `'${until}'`)
}

function replyOptionsOf(
  replyTo: string,
  until: Part<string | undefined>,
  { bare, hold }: HeaderFields,
): ReplyOptions {
  return {
    replyTo,
    ...(isRefusal(until) || until === undefined ? NO_REPLY : { until }),
    ...(bare === undefined ? NO_REPLY : { isCompact: true }),
    ...(hold === undefined ? NO_REPLY : { holdIfFailed: true }),
  }
}

/** Reads the body as a command. An event type that begins with `$` asks for a start, a call or the actor's end. */
function readBodyAsCommand(
  body: Uint8Array,
  fields: HeaderFields,
  envelope: Envelope,
  deps: ReadDeps,
): Part<Command> {
  const { commandId, target } = envelope
  const read = readBody(body, fields.contentType, true)
  if ('expected' in read) return new InvalidEventError(target, read.expected, read.found)
  if (read.bytes > deps.limits.payloadBytesMax)
    return new ValueTooLargeError(target, 'the body', read.bytes, deps.limits.payloadBytesMax)
  const { value } = read
  if (!isEvent(value))
    return new InvalidEventError(
      target,
      "an event: an object with a non-empty string as its 'type'",
      describeValue(value),
    )
  const isApplicationEvent = !value.type.startsWith('$')
  // Fast path: most commands are an event of the application, without a delay and without a start.
  if (isApplicationEvent && fields.delay === undefined && fields.start === undefined)
    return { kind: 'message', commandId, target, event: value }
  const delay = readDelayHeader(target, fields)
  if (isRefusal(delay)) return delay
  const start = readStartHeader(target, fields, deps)
  if (isRefusal(start)) return start
  const extras = { ...start, ...delay }
  if (isApplicationEvent) return { kind: 'message', commandId, target, event: value, ...extras }
  if (value.type === '$start') return readStartCommand(value, envelope, extras, fields)
  // The remaining commands take neither `Perdure-Delay` nor `Perdure-Start`.
  if (Object.keys(extras).length > 0)
    return new InvalidEventError(target, `no delay and no start with '${value.type}'`, 'one')
  if (value.type === '$terminate') return readEndCommand('terminate', value, envelope)
  if (value.type === '$cancel') return readEndCommand('cancel', value, envelope)
  if (value.type === '$call') return readCallCommand(value, envelope)
  return new InvalidEventError(
    target,
    "an event type of the machine's own, '$start', '$call', '$cancel' or '$terminate'",
    `'${value.type}'`,
  )
}

const START_KEYS: readonly string[] = ['type', 'input', 'event']

/**
 * Reads `{ type: '$start', input }`, which starts the actor. If the body also has an `event`, the command is a message
 * that creates the actor first if necessary.
 */
function readStartCommand(
  body: ActorEvent,
  { commandId, target }: Envelope,
  { start, delayMs }: { start?: unknown; delayMs?: number },
  { child }: HeaderFields,
): Part<Command> {
  const { type, input, event } = body
  const refused = (expected: string, found: string) => new InvalidEventError(target, expected, found)
  const unknown = Object.keys(body).find(key => !START_KEYS.includes(key))
  if (unknown !== undefined)
    return refused(`only the fields 'input' and 'event' with '${type}'`, `'${unknown}'`)
  if (start !== undefined) return refused(`one input with '${type}'`, 'another in Perdure-Start')
  // With an event, the command may have a delay and may be for a child. A plain start may do neither.
  if (event !== undefined) {
    if (!isEvent(event) || event.type.startsWith('$'))
      return refused(`an event of the machine's own as the 'event' of '${type}'`, describeValue(event))
    const delay = delayMs === undefined ? {} : { delayMs }
    return { kind: 'message', commandId, target, event, start: { input }, ...delay }
  }
  if (delayMs !== undefined) return refused(`no delay with '${type}'`, 'Perdure-Delay')
  if (child !== undefined) return refused('a child to be started by its parent', `'${type}'`)
  return { kind: 'start', commandId, target, input }
}

/** Reads `{ type: '$call', event }`. With `start: { input }`, the call creates the actor first if necessary. */
function readCallCommand({ type, event, start, ...more }: ActorEvent, envelope: Envelope): Part<Command> {
  const refused = (expected: string, found: string) => new InvalidEventError(envelope.target, expected, found)
  const [unknown] = Object.keys(more)
  if (unknown !== undefined) return refused(`'event' and 'start' with '${type}'`, `'${unknown}'`)
  if (!isEvent(event) || event.type.startsWith('$'))
    return refused(`an event of the workflow's own as the 'event' of '${type}'`, describeValue(event))
  const call = { ...envelope, kind: 'message', event, isCall: true } as const
  if (start === undefined) return call
  if (typeof start !== 'object' || start === null || Object.keys(start).some(key => key !== 'input'))
    return refused(`{ input } as the 'start' of '${type}'`, describeValue(start))
  return { ...call, start: { input: (start as { input?: unknown }).input } }
}

/** Reads `{ type: '$terminate', reason }` or `{ type: '$cancel', reason }`. */
function readEndCommand(
  operation: 'terminate' | 'cancel',
  { type, reason, ...more }: ActorEvent,
  envelope: Envelope,
): Part<Command> {
  const [unknown] = Object.keys(more)
  if (typeof reason === 'string' && reason.trim() !== '' && unknown === undefined)
    return { ...envelope, kind: 'operator', order: { type: operation, reason } as Operation }
  const found = unknown === undefined ? describeValue(reason) : `'${unknown}'`
  return new InvalidEventError(envelope.target, `a non-empty string as the 'reason' of '${type}'`, found)
}

const NOTHING = {}

function readDelayHeader(target: Address, { delay }: HeaderFields): Part<{ delayMs?: number }> {
  if (delay === undefined) return NOTHING
  const delayMs = Number(toMs(delay))
  if (delay.trim() !== '' && delayMs >= 0 && delayMs <= DELAY_MS_MAX) return { delayMs }
  const expected = `a Perdure-Delay between 0 and ${DELAY_MS_MAX} ms`
  return new InvalidEventError(target, expected, `'${delay}'`)
}

/** Reads the header `Perdure-Start`, which has the input for creating the actor if it does not exist. */
function readStartHeader(
  target: Address,
  { start, contentType = JSON_TYPE }: HeaderFields,
  { limits }: ReadDeps,
): Part<{ start?: { readonly input: unknown } }> {
  if (start === undefined) return NOTHING
  const isPacked = contentType.toLowerCase().startsWith(MSGPACK_TYPE)
  const read = readBody(Buffer.from(start, isPacked ? 'base64url' : 'utf8'), contentType, true)
  if ('expected' in read)
    return new InvalidEventError(target, `a Perdure-Start that is ${read.expected}`, read.found)
  if (read.bytes <= limits.payloadBytesMax) return { start: { input: read.value } }
  return new ValueTooLargeError(target, 'Perdure-Start', read.bytes, limits.payloadBytesMax)
}

/** Wraps what was sent in an event, for whoever inspects the dead letter. */
function unreadableEvent({ subject, sequence, fields, body }: StoredMessage): ActorEvent {
  const headers = Object.fromEntries(
    Object.entries(fields).map(([field, value]) => [field, value.toWellFormed()]),
  )
  return { type: UNREADABLE, subject, sequence, headers, body: new Uint8Array(body) }
}

function isEvent(value: unknown): value is ActorEvent {
  const type = (value as { readonly type?: unknown } | null | undefined)?.type
  return typeof value === 'object' && !Array.isArray(value) && typeof type === 'string' && type !== ''
}

/** Describes a value that is not what was expected, for the text of a refusal. */
function describeValue(value: unknown): string {
  if (Array.isArray(value)) return 'an array'
  if (typeof value !== 'object' || value === null)
    return typeof value === 'string' ? 'a string' : String(value).slice(0, 40)
  return 'type' in value ? `'type' of type ${typeof value.type}` : "an object without a 'type'"
}
