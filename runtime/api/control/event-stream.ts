/**
 * Reads server-sent events from a byte stream.
 */
import { StringDecoder } from 'node:string_decoder'
import { createParser } from 'eventsource-parser'
import { TooLargeError } from '../../../actors/errors.js'

export interface ServerEvent {
  /** `message` when the sender names none. */
  readonly event: string
  readonly data: string
  readonly id?: string
}

/** @throws TooLargeError when an event has more than `charsMax` characters; what the stream throws. */
export async function* serverEvents(
  chunks: AsyncIterable<Uint8Array>,
  charsMax: number,
): AsyncGenerator<ServerEvent> {
  const decoder = new StringDecoder('utf8')
  const events: ServerEvent[] = []
  let isTooLarge = false
  const parser = createParser({
    maxBufferSize: charsMax,
    onEvent: ({ event = 'message', data, id }) => events.push({ event, data, id }),
    onError: ({ type }) => {
      isTooLarge ||= type === 'max-buffer-size-exceeded'
    },
  })
  for await (const chunk of chunks) {
    parser.feed(decoder.write(chunk as Buffer))
    yield* events.splice(0)
    if (isTooLarge) throw new TooLargeError('stream', 'the beginning of an event', charsMax + 1, charsMax)
  }
}
