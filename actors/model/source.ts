/**
 * What shards store about a source, as read positions of their commits. Each shard has a mark: the last command of the source that it has
 * taken. The source's home shard, which is that of its address, also has the state of the reader.
 */

import type { Address } from './address.js'
import type { Command } from './command.js'
import type { InboxPosition, SourceOffset, SourceState } from './commit.js'

export const SOURCE_PREFIX = 'perdure:source/'
const READER_PREFIX = 'reader:'

export interface SourceCommand extends SourceOffset {
  readonly command: Command
  readonly bytes: number
}

/** Commands for one shard, in the order of the stream. */
export interface SourceBatch<Item extends SourceCommand = SourceCommand> {
  readonly source: string
  /** Absent for the retry of a dead letter, whose commands are recognized only by their ids. */
  readonly generation: number | undefined
  readonly commands: readonly Item[]
}

/** No actor has this address. The messages that could not be routed are its dead letters. */
export function sourceAddress(name: string): Address {
  return SOURCE_PREFIX + name
}

export function isAfter(offset: SourceOffset, mark: SourceOffset): boolean {
  return offset.sequence === mark.sequence ? offset.index > mark.index : offset.sequence > mark.sequence
}

/** The mark for a reader of that generation. A reader of an outdated generation gets a mark that is after all its commands. */
export function markIn(positions: readonly InboxPosition[], name: string, generation: number): SourceOffset {
  const mark = positions.find(({ inbox }) => inbox === `source:${name}`)
  if (mark === undefined || Number(mark.hash) < generation) return { sequence: 0, index: 0 }
  const sequence = Number(mark.hash) === generation ? mark.sequence : Number.MAX_SAFE_INTEGER
  return { sequence, index: mark.index ?? 0 }
}

export function markPosition(
  name: string,
  generation: number,
  { sequence, index }: SourceOffset,
): InboxPosition {
  return { inbox: `source:${name}`, sequence, hash: String(generation), index }
}

export function readerPosition(name: string, reader: SourceState): InboxPosition {
  return { inbox: `${READER_PREFIX}${name}`, sequence: reader.sequence, hash: '', reader }
}

/** The states of the sources whose home is this shard, by name. */
export function sourcesIn(positions: readonly InboxPosition[]): Map<string, SourceState> {
  return new Map(
    positions.flatMap(({ inbox, reader }) =>
      reader ? [[inbox.slice(READER_PREFIX.length), reader] as const] : [],
    ),
  )
}

/** The states of all sources after a restore that distributes the actors anew. @param shards the positions of each former shard */
export function restoredSources(shards: readonly (readonly InboxPosition[])[]): [string, SourceState][] {
  return [...sourcesIn(shards.flat())].map(([name, state]) => {
    const marks = shards.map(positions => markIn(positions, name, state.generation))
    return [name, { ...state, isRestored: true, formerMarks: [...state.formerMarks, marks] }]
  })
}
