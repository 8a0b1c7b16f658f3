/**
 * Gives an actor's published events ids, and continues a stream after one. The id `12.2` means the second event of entry 12; `12` alone stands for
 * all events of that entry. Events of running activities are not stored and have no id.
 */

import type { Api, Input } from '../../../actors/contract/contract.js'
import { InvalidEventError } from '../../../actors/errors/errors.js'
import type { ActorEvent } from '../../../actors/model/command.js'

export interface EmittedEvent {
  readonly event: ActorEvent
  /** Of the entry that published it. */
  readonly seq?: number | undefined
}

/** @throws InvalidEventError */
export function parseEventId(address: string, id: string): { readonly seq: number; readonly index: number } {
  const [, seq, index = Number.POSITIVE_INFINITY] = /^(\d{1,15})(?:\.(\d{1,15}))?$/.exec(id) ?? []
  if (seq === undefined)
    throw new InvalidEventError(address, "the id of an event, such as '12.1', or a seq", `'${id}'`)
  return { seq: Number(seq), index: Number(index) }
}

/** @param live subscribed to before this call, so that it has everything that the history does not have yet. */
export async function* resumedEvents(
  request: Input<'events'>,
  live: AsyncIterable<EmittedEvent>,
  published: Api['published'],
): AsyncGenerator<ActorEvent> {
  const { address, after, signal, onId } = request
  const start = parseEventId(address, after ?? '0')
  const firstSeq = Number.isFinite(start.index) ? start.seq : start.seq + 1
  const all = after === undefined ? live : withHistory(address, Math.max(0, firstSeq - 1), live, published)
  let last = { seq: 0, index: 0 }
  for await (const { event, seq } of all) {
    if (signal?.aborted === true) return
    if (seq !== undefined) {
      last = { seq, index: seq === last.seq ? last.index + 1 : 1 }
      if (seq === start.seq && last.index <= start.index) continue
      onId?.(`${seq}.${last.index}`)
    }
    yield event
  }
}

async function* withHistory(
  address: string,
  afterSeq: number,
  live: AsyncIterable<EmittedEvent>,
  published: Api['published'],
): AsyncGenerator<EmittedEvent> {
  let readSeq = afterSeq
  for (let after: number | undefined = afterSeq; after !== undefined; ) {
    const page: Awaited<ReturnType<Api['published']>> = await published({ address, after })
    yield* page.events
    readSeq = page.events.at(-1)?.seq ?? readSeq
    after = page.next
  }
  for await (const emitted of live) if (emitted.seq === undefined || emitted.seq > readSeq) yield emitted
}
