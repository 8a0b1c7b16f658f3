/**
 * Queues an actor's events for a reader that asks for one after the other. The queue is bounded:
 * a reader that falls too far behind gets an error instead of a silent gap.
 */

import { OverloadedError } from '../../../actors/errors/errors.js'
import type { ActorEvent } from '../../../actors/model/command.js'
import { onAbort, Wakeup } from '../../../actors/util/listeners.js'
import type { EmittedEvent } from '../../client/handle/resumed-events.js'
import { Queue } from '../../util/queue.js'

/** Where events come from. Each function returns one that stops the listener. */
export interface EventSource {
  readonly address: string
  follow(listener: (event: ActorEvent, seq?: number) => void): () => void
  onEnd(listener: (error: Error) => void): () => void
}

/** The source's events from now on, until the signal aborts. */
export function queuedEvents(
  source: EventSource,
  waitingMax: number,
  signal: AbortSignal | undefined,
): AsyncIterable<EmittedEvent> {
  const waiting = new Queue<EmittedEvent>()
  let failure: Error | undefined
  const changed = new Wakeup()
  const stop = () => {
    for (const end of ends) end()
    changed.notify()
  }
  const fail = (error: Error) => {
    failure ??= error
    stop()
  }
  const ends = [
    source.follow((event, seq) => {
      if (waiting.size >= waitingMax)
        return fail(new OverloadedError('the queue of events for a reader', waitingMax, source.address))
      waiting.push({ event, seq })
      changed.notify()
    }),
    source.onEnd(fail),
  ]
  if (signal !== undefined) ends.push(onAbort(signal, stop))
  if (signal?.aborted === true) stop()
  return read()

  async function* read(): AsyncGenerator<EmittedEvent> {
    try {
      for (;;) {
        if (signal?.aborted === true) return
        const next = waiting.shift()
        if (next !== undefined) yield next
        else if (failure !== undefined) throw failure
        else await changed.wait()
      }
    } finally {
      stop()
    }
  }
}
