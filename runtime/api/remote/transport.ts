/** What a transport does for a client: it passes on each request once. Repeating, resuming and waiting are the client's. */

import { callVerb } from '#actors/contract/command-verbs.ts'
import type { Api } from '#actors/contract/contract.ts'
import { type PerdureError, UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type { BlobStore } from '#actors/ports/blobs.ts'
import { type CommandResult, resultIn, type StateView } from '#runtime/core/handle/encoded-state.ts'
import { STORED, type SubmitUntil } from '#runtime/core/handle/send-order.ts'
import type { Slot } from './per-actor-limiter.ts'
import { streamEnded } from './reconnecting.ts'

/**
 * The verbs of a remote runtime, and the means to send commands and follow actors. Streams report when they are open.
 */
export interface Transport extends Api {
  readonly blobs: BlobStore
  /**
   * Whether it reaches a cluster. There a command is stored before it is applied, so one that timed out will still be applied; the owner
   * can wait for a state before it replies; subscriptions share one connection; and some member will come, so waits outlast any outage.
   */
  readonly isCluster?: boolean
  /** For an error that says that the runtime is away: whether it may have received the request. Absent: that is not known. */
  mayHaveArrived?(error: PerdureError): boolean
  /** Sends a command. With `until` the result may be the first state at or after the command that matches. Only a cluster needs its slot. */
  submit(command: Command, until?: SubmitUntil, slot?: Slot): Promise<CommandResult>
  /** Opens a feed of an actor's states. Returns a function that closes it. */
  watch(request: FeedRequest, listener: FeedListener): () => void
}

export interface FeedRequest {
  readonly address: Address
  /** The last state that the subscriber has. Absent: the current state is sent first, or that there is no actor. */
  readonly after?: number
  /** The time of that state. An actor that began later is another one. */
  readonly at?: number | undefined
  /** Whether value, tags and status are enough besides the encoded state. Such a feed also continues after its actor was removed. */
  readonly isCompact?: boolean
  /** Whether the subscriber only waits for the actor's end, so that states before it may be left out. */
  readonly isForEnd?: boolean
  /** In a cluster: whether the events of each entry are sent instead of its state. */
  readonly isForEvents?: boolean
  /** With `isForEvents`: a position at which the journal had the entry `after`. An actor that began later is another one. */
  readonly position?: number | undefined
}

export interface FeedListener {
  /** Called with each response: the runtime is there. */
  answered(): void
  /**
   * Gets each state, or undefined if the actor does not exist, or if the actor that had the entry `after` was removed.
   */
  next(view: StateView | undefined): void
  /** The feed has expired, or the actor has moved: open another to continue. */
  ended(): void
  lost(error: unknown): void
}

/** `submit` and `watch` for a transport that has only verbs. */
export function throughVerbs(api: Api, { askTimeoutMs }: Limits): Pick<Transport, 'submit' | 'watch'> {
  return {
    async submit(command, until) {
      // With `STORED`, the caller needs no state, and an actor that has failed should keep the event.
      const isSend = until === STORED || undefined
      const reply = await callVerb(api, command, {
        timeoutMs: askTimeoutMs,
        holdIfFailed: isSend,
        wantsNoState: isSend,
      })
      if ('snapshot' in reply) return resultIn(reply)
      // The replies to `cancel` and `terminate` have no state, so it is read separately.
      const snapshot = await api.get({ address: command.target })
      if (snapshot !== undefined) return resultIn({ handled: true, ...reply, created: false, snapshot })
      throw new UnavailableError('it has ended, and the journal no longer has it', command.target, false)
    },
    watch(request, listener) {
      const closing = new AbortController()
      readChanges(api, request, listener, closing.signal).catch((error: unknown) => {
        if (!closing.signal.aborted) listener.lost(error)
      })
      return () => closing.abort()
    },
  }
}

async function readChanges(
  api: Api,
  request: FeedRequest,
  { answered, next }: FeedListener,
  signal: AbortSignal,
): Promise<void> {
  const { address } = request
  let { after } = request
  if (after === undefined) {
    const view = await api.get({ address })
    if (signal.aborted) return
    after = view?.seq ?? 0
    answered()
    next(view)
  }
  for await (const view of api.changes({ address, after, signal, onOpen: answered })) {
    if (signal.aborted) return
    next(view)
  }
  // `changes` has no normal end, so the runtime must be stopping.
  throw streamEnded()
}
