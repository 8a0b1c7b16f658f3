/**
 * Encodes several commands for one shard as one message, since a message costs its sender, the servers and the owner more than a
 * small command does.
 *
 * Its subject looks like that of a command, but its key begins with `+`, as no actor's key can, and is chosen so that the servers'
 * partition leads to the right shard. All commands in it are of the subject's type, since permissions in NATS may be given by type.
 * Each has the headers it would have in a message of its own, except the message id. Anybody may publish such a message: the reader
 * checks that all commands belong to its shard.
 */
import type { Address } from '../../actors/address.js'
import { shardOf } from '../shard-of.js'
import type { WireMessage, WrittenCommand } from './command-message.js'
import { fieldsIn, HEADER, type HeaderFields } from './header.js'

/** First character of the key in a batch's subject. */
const BATCH_MARK = '+'
const AT_KEY = `.${BATCH_MARK}`

export interface PackedCommand {
  /** Key of the actor's root, as in an address. */
  readonly key: string
  readonly fields: HeaderFields
  /** A view of the batch's bytes. */
  readonly body: Uint8Array
}

/** Length fields of key, headers and body. */
const LENGTH_BYTES = 4 + 4 + 4

/** The address that batches for a type and shard are sent to. */
export function commandBatchAddress(type: string, shard: number, shards: number): Address {
  for (let number = 0; ; number++) {
    const address = `${type}/${BATCH_MARK}${number}` as Address
    if (shardOf(address, shards) === shard) return address
  }
}

export interface CommandBatchSubject {
  /** The beginning of the subjects of its commands, up to their keys. */
  readonly prefix: string
  /** As in an address. */
  readonly type: string
}

/** Undefined when it is not the subject of a batch. */
export function commandBatchSubject(subject: string): CommandBatchSubject | undefined {
  const at = subject.indexOf(AT_KEY)
  if (at === -1) return undefined
  return { prefix: subject.slice(0, at + 1), type: subject.slice(subject.lastIndexOf('.', at - 1) + 1, at) }
}

export interface BatchedCommand {
  readonly key: string
  readonly head: string
  readonly body: Uint8Array
}

/** @param root address of the actor's root. */
export function batchedCommand(
  root: Address,
  { headers, body }: WireMessage | WrittenCommand,
): BatchedCommand {
  let head = ''
  for (const [name, value] of headers) if (name !== HEADER.messageId) head += `${name}:${value}\n`
  return { key: root.slice(root.indexOf('/') + 1), head, body }
}

export function itemBytes({ key, head, body }: BatchedCommand): number {
  return LENGTH_BYTES + key.length + head.length + body.length
}

/** Keys and headers are ASCII. */
export function packCommands(items: readonly BatchedCommand[]): Uint8Array {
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

/** Never throws; undefined for a malformed batch. */
export function unpackCommands(given: Uint8Array): readonly PackedCommand[] | undefined {
  const bytes = Buffer.from(given.buffer, given.byteOffset, given.length)
  const commands: PackedCommand[] = []
  for (let at = 0; at < bytes.length; ) {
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
