/** Follows an actor's states in a runtime that may be restarted meanwhile. */

import type { Api } from '../../../actors/contract/contract.js'
import { PerdureError } from '../../../actors/errors/errors.js'
import type { Address } from '../../../actors/model/address.js'
import type { Command } from '../../../actors/model/command.js'
import type { BlobStore } from '../../../actors/ports/blobs.js'
import type { AppliedCommand } from '../../../actors/ports/inbox.js'
import type { SubmitUntil } from '../handle/service.js'
import { type Outage, streamEnded } from './reconnecting.js'
import type { StateView } from './remote-snapshots.js'

export interface StatesListener {
  /** Called with each response: the runtime is there. */
  answered(): void
  next(view: StateView | undefined): void
  /** The subscription has expired, or the actor has moved: subscribe again to continue. */
  ended(): void
  /** The subscription has failed. */
  lost(error: unknown): void
}

/** An `Api` whose streams report when they are established. */
export interface RemoteApi extends Api {
  readonly blobs: BlobStore
  /**
   * Whether commands are stored before they are applied. Then a command that timed out will still be applied, and the caller may ask again
   * under its id. Absent: after a timeout the command has not been stepped yet.
   */
  readonly storesCommands?: boolean
  /** Whether it reaches a cluster. Then subscriptions share one connection, and waits outlast any outage. */
  readonly isCluster?: boolean
  /** For an error that says that the runtime is away: whether it may have received the request. Absent: the transport repeats requests itself. */
  mayHaveArrived?(error: PerdureError): boolean
  /**
   * Sends a command of any kind. The result has value, tags and status of the state besides its encoded form. With `until` it may be the
   * first state at or after the command that matches. Absent: commands are sent by their verbs.
   */
  submit?(command: Command, until?: SubmitUntil): Promise<AppliedCommand>
  /**
   * Delivers the current state, undefined if the actor does not exist, and then each one after it; with `after`, only states after that
   * entry, or undefined first if the actor that had it was removed. Returns a function that ends it. Absent: the state is read with `get` and followed with `changes`.
   * With `isForEnd`, states of an active actor may be left out.
   */
  watch?(
    request: { readonly address: Address; readonly after?: number; readonly isForEnd?: boolean },
    listener: StatesListener,
  ): () => void
}

interface RestartListener extends Pick<StatesListener, 'next'> {
  failed(error: unknown): void
}

/**
 * Delivers the current state and each one after it, until the returned function is called. Subscribes again after the last state whenever
 * a subscription ends or the runtime was away, for as long as `outage` allows.
 */
export function watchThroughRestarts(
  api: RemoteApi,
  address: Address,
  outage: Outage,
  listener: RestartListener,
  isForEnd = false,
): () => void {
  let after: number | undefined
  let stop = () => {}
  let isOver = false
  const subscribe = () => {
    if (isOver) return
    try {
      stop =
        api.watch?.({ address, after, isForEnd }, resuming) ?? watchByChanges(api, address, after, resuming)
    } catch (error) {
      resuming.lost(error)
    }
  }
  const resuming: StatesListener = {
    answered: outage.answered,
    next: view => {
      after = view?.seq ?? 0
      if (!isOver) listener.next(view)
    },
    ended: subscribe,
    lost: error => {
      if (isOver) return
      if (isRemoved(error, after)) {
        resuming.next(undefined)
        return subscribe()
      }
      outage.waitOut(error).then(subscribe, reason => {
        if (!isOver) listener.failed(reason)
      })
    },
  }
  subscribe()
  return () => {
    isOver = true
    stop()
  }
}

/** Whether the error says that the address no longer has an entry that it had. */
function isRemoved(error: unknown, after = 0): boolean {
  return (
    error instanceof PerdureError && error.code === 'NotFound' && after > 0 && error.details?.atSeq === after
  )
}

/** For an `Api` without `watch`: reads the current state, then follows with `changes`. */
function watchByChanges(
  api: RemoteApi,
  address: Address,
  after: number | undefined,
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
