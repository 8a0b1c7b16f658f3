/**
 * Delivers the events that an actor in another process publishes to one listener. The stream is opened again after a lost connection; events
 * published in between are missed, since they are stored nowhere.
 */
import { types } from 'node:util'
import { toErrorValue } from '../../../actors/codec.js'
import type { ActorEvent } from '../../../actors/command.js'
import { PerdureError } from '../../../actors/errors.js'
import type { HostLogger } from '../../observe/observer.js'
import { type Reconnecting, streamEnded } from './reconnecting.js'

export interface EventSubscriptionOptions {
  /** Opens a stream; `onOpen` is called once it is established. */
  events(opening: { readonly signal: AbortSignal; readonly onOpen: () => void }): AsyncIterable<ActorEvent>
  readonly reconnecting: Reconnecting
  listener(event: ActorEvent): void
  /** Delays commands to the actor until the stream is established, so that the events they cause are not missed. */
  hold(opening: Promise<void>): void
  onFailed(error: unknown): void
  readonly logger: HostLogger
}

export class EventSubscription {
  readonly #options: EventSubscriptionOptions
  readonly #ending = new AbortController()
  /** Called once the stream in the making is established or given up. */
  #opened = () => {}

  constructor(options: EventSubscriptionOptions) {
    this.#options = options
    this.#opening()
    this.#run().catch(error => {
      const wasEnded = this.#ending.signal.aborted
      this.end()
      if (!wasEnded) options.onFailed(error)
    })
  }

  end(): void {
    this.#ending.abort()
    this.#opened()
  }

  async #run(): Promise<void> {
    const { signal } = this.#ending
    const { events, reconnecting } = this.#options
    const outage = reconnecting.outage()
    const onOpen = () => {
      outage.answered()
      this.#opened()
    }
    for (;;) {
      let lost: unknown = streamEnded()
      try {
        for await (const event of events({ signal, onOpen })) this.#notify(event)
      } catch (error) {
        lost = error
      }
      if (signal.aborted) return
      this.#opening()
      await outage.waitOut(this.#meant(lost))
    }
  }

  /** When events were dropped because the listener was too slow, the stream is just opened again. */
  #meant(lost: unknown): unknown {
    if (!(lost instanceof PerdureError) || lost.code !== 'Overloaded') return lost
    this.#options.logger.warn(
      { error: toErrorValue(lost) },
      'events of an actor came faster than they were read',
    )
    return streamEnded()
  }

  #opening(): void {
    this.#opened()
    this.#options.hold(
      new Promise(resolve => {
        this.#opened = resolve
      }),
    )
  }

  #notify(event: ActorEvent): void {
    const { listener, logger } = this.#options
    const failed = (error: unknown) => logger.warn({ error: toErrorValue(error) }, 'a listener threw')
    try {
      const returned: unknown = listener(event)
      if (types.isPromise(returned)) returned.catch(failed)
    } catch (error) {
      failed(error)
    }
  }
}
