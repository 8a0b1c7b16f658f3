/** Follows an actor's states in a runtime that may be restarted meanwhile. */
import type { Address } from '../../../actors/address.js'
import type { Command } from '../../../actors/command.js'
import type { Api } from '../../../actors/contract.js'
import type { AppliedCommand } from '../../../actors/inbox.js'
import { type Outage, streamEnded } from './reconnecting.js'
import type { StateView } from './remote-seen.js'

export interface StatesListener {
  /** Called with each answer: the runtime is there. */
  answered(): void
  next(view: StateView | undefined): void
  /** Nothing more will come. */
  lost(error: unknown): void
}

/** An `Api` whose streams report when they are established. */
export interface RemoteApi extends Api {
  /**
   * Whether commands are stored before they are applied. Then a command that timed out will still be applied, and the caller may ask again
   * under its id. Absent: after a time-out the command has not been stepped yet.
   */
  readonly storesCommands?: boolean
  /**
   * Sends a command of any kind. The result has value, tags and status of the state besides its encoded form. With `until` it may be the
   * first state at or after the command that fits. Absent: commands are sent by their verbs.
   */
  submit?(command: Command, until?: string): Promise<AppliedCommand>
  /**
   * Delivers the present state, undefined if the actor does not exist, and then each one after it; with `after`, only states after that
   * entry. Returns a function that ends it. Absent: the state is read with `get` and followed with `changes`.
   */
  watch?(
    request: { readonly address: Address; readonly after?: number },
    listener: StatesListener,
  ): () => void
}

/** Delivers the states after an entry; without one, first the present state. Returns a function that ends it. @throws an error when the runtime cannot be asked now */
type WatchFrom = (after: number | undefined, listener: StatesListener) => () => void

interface RestartListener extends Pick<StatesListener, 'next'> {
  failed(error: unknown): void
}

/** Subscribes again after the last state whenever the runtime was away, for as long as `outage` allows. */
export function watchThroughRestarts(from: WatchFrom, outage: Outage, listener: RestartListener): () => void {
  let cursor: number | undefined
  let stop = () => {}
  let isOver = false
  const lost = (error: unknown) => {
    if (isOver) return
    outage.waitOut(error).then(
      () => {
        if (!isOver) begin()
      },
      reason => {
        if (!isOver) listener.failed(reason)
      },
    )
  }
  const begin = () => {
    try {
      stop = from(cursor, {
        answered: () => outage.answered(),
        next: view => {
          cursor = view?.seq ?? 0
          if (!isOver) listener.next(view)
        },
        lost,
      })
    } catch (error) {
      lost(error)
    }
  }
  begin()
  return () => {
    isOver = true
    stop()
  }
}

/** For an `Api` without `watch`: reads the present state, then follows with `changes`. */
export function watchByChanges(
  {
    api,
    address,
    after,
  }: { readonly api: RemoteApi; readonly address: Address; readonly after: number | undefined },
  { answered, next, lost }: StatesListener,
): () => void {
  const ending = new AbortController()
  const { signal } = ending
  const run = async () => {
    let from = after
    if (from === undefined) {
      const view = await api.get({ address })
      if (signal.aborted) return
      from = view?.seq ?? 0
      answered()
      next(view)
    }
    for await (const view of api.changes({ address, after: from, signal, onOpen: answered })) {
      if (signal.aborted) return
      next(view)
    }
    throw streamEnded()
  }
  run().catch((error: unknown) => {
    if (!signal.aborted) lost(error)
  })
  return () => ending.abort()
}
