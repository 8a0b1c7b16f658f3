/**
 * Encodes commands as NATS messages, singly or in groups; `read-command.ts` decodes them. Bodies are MessagePack in
 * Perdure's storage encoding, which preserves dates, maps and bytes. Other clients may send JSON.
 */

import { encode } from '#actors/codec/codec.ts'
import { endRequestIn } from '#actors/contract/command-verbs.ts'
import { InvalidEventError, InvalidKeyError } from '#actors/errors/errors.ts'
import { type Address, encodeToken, rootOf } from '#actors/model/address.ts'
import { callerHeader } from '#actors/model/caller.ts'
import { type Command, isIfActive } from '#actors/model/command.ts'
import { splitTrace } from '#actors/model/trace-context.ts'
import { type Names, shardOf } from '../connection/names.ts'
import { fieldsIn, HEADER, type HeaderFields, headerText, MSGPACK_TYPE } from './header.ts'

type Header = readonly [name: string, value: string]

/** A message to be published. */
export interface WireMessage {
  readonly subject: string
  readonly headers: readonly Header[]
  readonly body: Uint8Array
}

/** A command encoded for a message of its own or a group. */
export interface EncodedCommand {
  readonly command: Command
  /** How often it was sent before. */
  readonly repeat: number
  readonly headers: readonly Header[]
  readonly body: Uint8Array
}

export interface Sending {
  /** Subject on which the reply is expected; absent: no reply. */
  readonly replyTo?: string
  /** How often it was sent before. It becomes part of the message id, so that the stream stores the command again and it is answered again. */
  readonly repeat?: number
  /** The state that the reply may wait for. */
  readonly until?: string | undefined
  /** Whether the reply may hold only value, tags and status of the state. */
  readonly isCompact?: boolean | undefined
  readonly holdIfFailed?: boolean | undefined
}

/**
 * @throws InvalidEventError for a command that clients cannot send; InvalidKeyError for an id that has no UTF-8 form;
 * UnserialisableError.
 */
export function encodeCommand(
  command: Command,
  { replyTo, repeat = 0, until, isCompact, holdIfFailed }: Sending = {},
): EncodedCommand {
  const { commandId, target, trace } = command
  if (!commandId.isWellFormed())
    throw new InvalidKeyError('command id', 'well-formed Unicode', 'a lone surrogate', target)
  const root = rootOf(target)
  const headers: [name: string, value: string][] = [[HEADER.commandId, headerText(commandId)]]
  if (target !== root) headers.push([HEADER.child, target.slice(root.length + 1)])
  if (replyTo !== undefined) headers.push([HEADER.reply, replyTo])
  if (until !== undefined) headers.push([HEADER.until, headerText(until)])
  if (command.callerVersion !== undefined) headers.push([HEADER.version, headerText(command.callerVersion)])
  if (command.caller !== undefined) headers.push([HEADER.caller, callerHeader(command.caller)])
  if (isIfActive(command)) headers.push([HEADER.ifActive, '1'])
  if (command.seen !== undefined) headers.push([HEADER.seen, headerText(command.seen.toWellFormed())])
  if (isCompact === true) headers.push([HEADER.bare, '1'])
  if (holdIfFailed === true && command.kind === 'message') headers.push([HEADER.hold, '1'])
  if (command.kind === 'message' && command.delayMs !== undefined)
    headers.push([HEADER.delay, command.delayMs.toString()])
  if (trace !== undefined) headers.push(...Object.entries(splitTrace(trace)))
  headers.push([HEADER.contentType, MSGPACK_TYPE])
  return { command, repeat, headers, body: encode(bodyOf(command)) }
}

/** The command as a message of its own. */
export function singleMessage({ command, repeat, headers, body }: EncodedCommand, names: Names): WireMessage {
  const { target, commandId } = command
  const id = [HEADER.messageId, messageId(target, commandId, repeat)] as const
  return { subject: names.command(target), headers: [id, ...headers], body }
}

/** @throws as `encodeCommand` does. */
export function commandMessage(command: Command, names: Names, sending: Sending = {}): WireMessage {
  return singleMessage(encodeCommand(command, sending), names)
}

/** A body of one of these types is read as a command, not as an event. */
const COMMAND_TYPES: ReadonlySet<string> = new Set(['$start', '$call', '$cancel', '$terminate'])

function bodyOf(command: Command): unknown {
  if (command.kind === 'start') return { type: '$start', input: command.input }
  const end = endRequestIn(command)
  if (end !== undefined) return { type: `$${end.type}`, reason: end.reason }
  // Other commands, and messages whose answer goes to an actor (`ask`), arise only within the cluster.
  if (command.kind !== 'message' || command.ask !== undefined)
    throw new InvalidEventError(command.target, 'a command from outside', `one of kind '${command.kind}'`)
  const { event, start } = command
  // Clients already refuse these event types. If a client did not, whoever may send an event could start or end any
  // actor.
  if (COMMAND_TYPES.has(event.type))
    throw new InvalidEventError(
      command.target,
      'an application event type',
      `'${event.type}', which is reserved`,
    )
  if (command.isCall === true) return { type: '$call', event, ...(start && { start }) }
  // The input for the start goes into the body, since headers have little space.
  return start === undefined ? event : { type: '$start', input: start.input, event }
}

/** The id by which JetStream recognizes duplicates. It contains the actor, since two actors may get commands with the same id. */
function messageId(target: Address, commandId: string, repeat: number): string {
  const root = rootOf(target)
  const id = `${root}/${encodeToken(commandId)}${target.slice(root.length)}`
  return repeat === 0 ? id : `${id}#${repeat}`
}

/** First character of the key in a group's subject. */
const GROUP_MARKER = '+'
const AT_KEY = `.${GROUP_MARKER}`

export interface PackedCommand {
  /** Key of the actor's root, as in an address. */
  readonly key: string
  readonly fields: HeaderFields
  /** A view of the group's bytes. */
  readonly body: Uint8Array
}

/** Length fields of key, headers and body. */
const LENGTH_BYTES = 4 + 4 + 4

/**
 * Returns the address to which groups for a type and a shard are sent (see `packCommands`). The servers choose the
 * shard by hashing the address, so this tries the keys `+0`, `+1` and so on until one leads to that shard.
 */
export function commandGroupAddress(type: string, shard: number, shards: number): Address {
  for (let number = 0; ; number++) {
    const address = `${type}/${GROUP_MARKER}${number}` as Address
    if (shardOf(address, shards) === shard) return address
  }
}

export interface CommandGroupSubject {
  /** The beginning of the subjects of its commands, up to their keys. */
  readonly prefix: string
  /** As in an address. */
  readonly type: string
}

/** Undefined when it is not the subject of a group. */
export function commandGroupSubject(subject: string): CommandGroupSubject | undefined {
  const at = subject.indexOf(AT_KEY)
  if (at === -1) return undefined
  return { prefix: subject.slice(0, at + 1), type: subject.slice(subject.lastIndexOf('.', at - 1) + 1, at) }
}

export interface GroupedCommand {
  readonly key: string
  /** The command's headers, as lines of `name:value`. */
  readonly head: string
  readonly body: Uint8Array
}

/** @param root address of the actor's root. */
export function groupedCommand(
  root: Address,
  { headers, body }: WireMessage | EncodedCommand,
): GroupedCommand {
  let head = ''
  for (const [name, value] of headers) if (name !== HEADER.messageId) head += `${name}:${value}\n`
  return { key: root.slice(root.indexOf('/') + 1), head, body }
}

export function itemBytes({ key, head, body }: GroupedCommand): number {
  return LENGTH_BYTES + key.length + head.length + body.length
}

/**
 * Encodes several commands for one shard as one message, since a message costs its sender, the servers and the owner more
 * than a small command does.
 *
 * Its subject looks like that of a command, but its key begins with `+`, as no actor's key can, and is chosen so that the
 * servers' partition leads to the right shard. All commands in it are of the subject's type, since permissions in NATS may
 * be given by type. Each has the headers it would have in a message of its own, except the message id. Anybody may publish
 * such a message: the reader checks that all commands belong to its shard.
 *
 * Keys and headers are ASCII.
 */
export function packCommands(items: readonly GroupedCommand[]): Uint8Array {
  const bytes = Buffer.allocUnsafe(items.reduce((sum, item) => sum + itemBytes(item), 0))
  let at = 0
  for (const { key, head, body } of items) {
    at = bytes.writeUInt32LE(key.length, at)
    at = bytes.writeUInt32LE(head.length, at)
    at = bytes.writeUInt32LE(body.length, at)
    at += bytes.write(key, at, 'latin1')
    at += bytes.write(head, at, 'latin1')
    bytes.set(body, at)
    at += body.length
  }
  return bytes
}

/** Never throws; undefined for a malformed group. */
export function unpackCommands(given: Uint8Array): readonly PackedCommand[] | undefined {
  const bytes = Buffer.from(given.buffer, given.byteOffset, given.length)
  const commands: PackedCommand[] = []
  for (let at = 0; at < bytes.length;) {
    const head = at + LENGTH_BYTES
    if (head > bytes.length) return undefined
    const keyEnd = head + bytes.readUInt32LE(at)
    const headEnd = keyEnd + bytes.readUInt32LE(at + 4)
    const end = headEnd + bytes.readUInt32LE(at + 8)
    if (end > bytes.length) return undefined
    commands.push({
      key: bytes.toString('latin1', head, keyEnd),
      fields: fieldsIn(bytes.toString('latin1', keyEnd, headEnd)),
      body: given.subarray(headEnd, end),
    })
    at = end
  }
  return commands.length === 0 ? undefined : commands
}
