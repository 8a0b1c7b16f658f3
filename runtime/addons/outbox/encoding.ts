/**
 * Encodes commands for the rows of an outbox, and decodes them. A row holds the contents of its command's blobs,
 * because the process that writes the row may have no runtime to store them in.
 */

import { hash } from 'node:crypto'
import { asLoaded, asStored, storedHashOf, withBlobs } from '#actors/codec/blob.ts'
import { copyKnown, decodeReceived, encode } from '#actors/codec/codec.ts'
import { endRequestIn } from '#actors/contract/command-verbs.ts'
import { TooLargeError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import { required } from '#actors/util/invariant.ts'
import { blobsIn, SPLIT_THE_BLOB } from '#runtime/core/util/blobs.ts'
import type { EncodedCommand, OutboxRow } from './database.ts'

const BLOB_BYTES_MAX = 16 * 1024 * 1024

/**
 * Returns the blobs of a command, after checking the size of each.
 * @throws TooLargeError
 */
export function admitBlobs(command: Command, { blobBytesMax }: Limits): readonly Blob[] {
  const blobs = blobsIn(command)
  for (const { size } of blobs)
    if (size > blobBytesMax)
      throw new TooLargeError(command.target, 'a Blob', size, blobBytesMax, SPLIT_THE_BLOB)
  return blobs
}

/**
 * Encodes a command for a row. Returns a promise only if the command has blobs, whose contents must be read.
 * @throws TooLargeError
 */
export function encodeCommand(command: Command, limits: Limits): EncodedCommand | Promise<EncodedCommand> {
  const blobs = [...new Set(admitBlobs(command, limits))]
  return blobs.length === 0 ? { command: encode(command), blobs: [] } : encodeWithBlobs(command, blobs)
}

async function encodeWithBlobs(command: Command, blobs: readonly Blob[]): Promise<EncodedCommand> {
  const bytes = blobs.reduce((sum, { size }) => sum + size, 0)
  if (bytes > BLOB_BYTES_MAX) {
    const advice = 'send a key instead, and let an activity fetch the content'
    throw new TooLargeError(
      command.target,
      'the Blob content of an outbox row',
      bytes,
      BLOB_BYTES_MAX,
      advice,
    )
  }
  const contents = await Promise.all(blobs.map(async blob => Buffer.from(await blob.arrayBuffer())))
  const hashes = new Map(contents.map((content, index) => [blobs[index], hash('sha256', content)]))
  const toReference = (blob: Blob) => asStored(blob, required(hashes.get(blob), 'every blob was hashed'))
  return { command: encode(withBlobs(() => copyKnown(command), toReference).result), blobs: contents }
}

/**
 * Returns the command of a row, with its blobs.
 * @throws Error for a row that `encodeCommand` has not written, or that has a class which is not defined here
 */
export function decodeCommand(row: OutboxRow): Command {
  const command = decodeReceived(row.command) as Command
  if (command.target !== row.address || typeof command.commandId !== 'string' || !isOfClient(command))
    throw new Error(`no start, event or cancellation for ${row.address}`)
  if (blobsIn(command).length === 0) return command
  const contents = new Map(row.blobs.map(bytes => [hash('sha256', bytes), bytes]))
  const load = (blob: Blob) => {
    const content = contents.get(storedHashOf(blob) ?? '')
    if (content?.length !== blob.size) throw new Error('a Blob without its content')
    return asLoaded(blob, new Blob([content as Uint8Array<ArrayBuffer>]))
  }
  return withBlobs(() => copyKnown(command), load).result
}

/** Returns whether an application could have written the command: a start, an event or a cancellation from no actor. */
function isOfClient(command: Command): boolean {
  // Only the engine sets `sentHash`. A command with that field would not be checked against its schema again.
  if (command.sender !== undefined || 'sentHash' in command) return false
  if (command.kind === 'message') return typeof command.event.type === 'string'
  return command.kind === 'start' || endRequestIn(command)?.type === 'cancel'
}
