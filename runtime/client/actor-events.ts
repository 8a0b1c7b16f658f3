/** The events that an actor publishes after an id, none left out. A reader that falls behind continues from the history. */
import type { Address } from '../../actors/address.js'
import type { ActorEvent } from '../../actors/command.js'
import { LaterEntryError, PerdureError } from '../../actors/errors.js'
import { onAbort } from '../../actors/on-abort.js'
import { ownCopy } from '../../actors/own-copy.js'
import { parseEventId } from '../api/resumed-events.js'
import type { ActorService } from './service.js'

type Published = { readonly id: string; readonly event: ActorEvent }

/** @throws InvalidEventError at once for a malformed id */
export function eventsOf(
  address: Address,
  service: ActorService,
  { after, signal }: { readonly after?: string; readonly signal?: AbortSignal },
): AsyncIterable<Published> {
  const { seq } = parseEventId(address, after ?? '0')
  // The starting point is the state at the call, even if the first item is requested later.
  const start = service.see(address).then(seen => {
    const lastSeq = seen?.seq ?? 0
    if (seq > lastSeq) throw new LaterEntryError(address, seq, lastSeq)
    return after ?? `${lastSeq}`
  })
  start.catch(() => {})
  return read(address, service, start, signal)
}

async function* read(
  address: Address,
  service: ActorService,
  start: Promise<string>,
  signal: AbortSignal | undefined,
): AsyncGenerator<Published> {
  for (let after = await start; signal?.aborted !== true; ) {
    const closing = new AbortController()
    const removeAbortListener = signal && onAbort(signal, () => closing.abort())
    let id = after
    const onId = (next: string) => {
      id = next
    }
    try {
      for await (const event of service.events({ address, after, onId, signal: closing.signal })) {
        if (id === after) continue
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
