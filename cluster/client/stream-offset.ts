/** The offsets of a cluster's event log, which stream-events.ts reads from the stream `EVENTS`. */

import { parseOffset } from '#actors/ports/event-log.ts'

/** The place of an event in the commit log. It gives the order, and identifies an event that was copied twice. */
export interface LogPosition {
  readonly incarnation: number
  readonly sequence: number
}

/** An offset is written as these four numbers with dots between them, beginning with the two of the commit log. */
export interface StreamOffset extends LogPosition {
  /** The event's sequence in `EVENTS`, which says where to continue reading. */
  readonly streamSequence: number
  /**
   * The second in which `EVENTS` was created. `streamSequence` is valid only for that stream, so a recreated stream is
   * read from its beginning.
   */
  readonly streamCreated: number
}

export function formatStreamOffset(offset: StreamOffset): string {
  return `${formatLogPosition(offset)}.${offset.streamSequence}.${offset.streamCreated}`
}

export function formatLogPosition({ incarnation, sequence }: LogPosition): string {
  return `${incarnation}.${sequence}`
}

/**
 * Reads an offset. One of only two numbers, such as the offset before all events, belongs to no stream.
 * @throws InvalidEventError
 */
export function parseStreamOffset(offset: string): StreamOffset {
  const [incarnation, sequence, streamSequence = 0, streamCreated = 0] = parseOffset(offset)
  return { incarnation, sequence, streamSequence, streamCreated }
}
