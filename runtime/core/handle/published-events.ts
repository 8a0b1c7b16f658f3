/** The method `events` of a handle: follows the published events of one actor, each with its id. */

import { ownCopy } from '#actors/codec/codec.ts'
import { InvalidEventError, PerdureError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import { onAbort } from '#actors/util/listeners.ts'
import { parseEventId, stateAtResume } from './events.ts'
import { type EventWithId, eventsUntilEnd } from './events-until-end.ts'
import { assertSameActor, hasPosition, ifReadable, type SeenState } from './same-actor.ts'
import type { ActorService } from './service.ts'

type Published = { readonly id: string; readonly event: ActorEvent }

export interface EventsOptions {
  readonly after?: string
  readonly until?: 'done'
  readonly signal?: AbortSignal
}

/**
 * The events that an actor publishes after an id, without gaps. A reader that falls behind continues from the history.
 * @throws InvalidEventError at once for a malformed id, or an unknown `until`
 */
export function eventsOf(
  address: Address,
  service: ActorService,
  { after, until, signal }: EventsOptions,
): AsyncIterable<EventWithId> {
  if (until !== undefined && until !== 'done')
    throw new InvalidEventError(
      address,
      "'until' to be 'done'",
      typeof until === 'string' ? `'${until}'` : typeof until,
    )
  const { seq } = parseEventId(address, after ?? '0')
  // The starting point is the state at the call, even if the first item is requested later.
  const start = stateAtResume(address, seq, () => service.getState(address), service.api).then(committed => {
    const lastSeq = committed?.seq ?? 0
    // A reader after `0` has seen nothing yet, so it accepts whichever actor has the address when the stream opens.
    const isFromOldest = after !== undefined && seq === 0
    const seen = committed === undefined || isFromOldest ? undefined : { seq: lastSeq, at: committed.at }
    return { after: after ?? `${lastSeq}`, seen }
  })
  // A caller that never requests an item must not cause an unhandled rejection.
  start.catch(() => {})
  const follow = (closing: AbortSignal | undefined) => readFrom(address, service, start, closing)
  async function* readUntilEnd(): AsyncGenerator<EventWithId> {
    yield* eventsUntilEnd(service, { address, after: (await start).after, signal, follow })
  }
  return until === 'done' ? readUntilEnd() : follow(signal)
}

/**
 * Yields the published events of a stream. If the reader is so slow that the stream fails with `Overloaded`, a new
 * stream is opened after the last id that was yielded.
 */
async function* readFrom(
  address: Address,
  service: ActorService,
  start: Promise<{ after: string; seen: SeenState | undefined }>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Published> {
  const read = (atSeq?: number) => service.api.get({ address, atSeq })
  for (let { after, seen } = await start; signal?.aborted !== true;) {
    const closing = new AbortController()
    const removeAbortListener = signal && onAbort(signal, () => closing.abort())
    let nextId: string | undefined
    let isChecked = hasPosition(after)
    const onId = (next: string) => {
      nextId = next
    }
    try {
      for await (const event of service.api.events({ address, after, onId, signal: closing.signal })) {
        // `onId` is called just before each published event. The events of running activities get no id, and are left
        // out.
        const id = nextId
        nextId = undefined
        if (id === undefined) continue
        // Another actor may have got the address while no stream was open.
        if (!isChecked) {
          if (seen !== undefined) await assertSameActor(address, seen, read)
          else if (!hasPosition(id)) seen = await ifReadable(read())
          if (closing.signal.aborted) return
          isChecked = true
        }
        after = id
        yield { id, event: ownCopy(event) }
      }
    } catch (error) {
      const isBehind =
        error instanceof PerdureError && error.code === 'Overloaded' && error.actorId === address
      if (!isBehind) throw error
    } finally {
      removeAbortListener?.()
      closing.abort()
    }
  }
}
