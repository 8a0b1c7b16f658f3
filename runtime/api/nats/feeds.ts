/**
 * A feed is a subscription to one actor at the owner of its shard. This module has the messages of a feed (a state, the
 * absence of the actor, the end, or an error), and reads them for a client.
 */

import { encode } from '#actors/codec/codec.ts'
import type { Input } from '#actors/contract/contract.ts'
import type { ActorView } from '#actors/contract/views.ts'
import type { PerdureError, SetupError } from '#actors/errors/errors.ts'
import { errorBody } from '#actors/errors/wire-error.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { ActorStatus } from '#actors/model/logic.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import { onAbort, Wakeup } from '#actors/util/listeners.ts'
import { shortLived } from '#actors/util/short-lived.ts'
import { type ClusterClient, type OwnerFeedListener, packFrame, readFrame } from '#cluster/index.ts'
import type { StateView } from '#runtime/core/handle/encoded-state.ts'
import type { EventOrigin } from '#runtime/core/handle/events.ts'
import type { CommittedState } from '#runtime/core/handle/service.ts'
import { actorView } from '#runtime/core/views/views.ts'
import { errorIn } from '../control/wire-reply.ts'
import type { FeedListener, FeedRequest, Transport } from '../remote/transport.ts'
import { subjectTypeOf } from './shard-requests.ts'

type FeedMessage =
  /** Without the state's contents, if the request did not ask for them. */
  | { readonly kind: 'state'; readonly view: StateView | ActorView }
  | { readonly kind: 'nobody' }
  /** A normal end: open another feed to continue. */
  | { readonly kind: 'end' }
  | { readonly kind: 'error'; readonly error: PerdureError | SetupError }

/** First item of each message. */
const STATE = 1
const NO_ACTOR = 2
const END = 3
const ERROR = 4

/** Encodes a request for a feed. `isCompact` has another name on the wire, which `readFeedRequest` maps back. */
function requestBody({ isCompact, ...request }: FeedRequest): Uint8Array {
  return encode(isCompact === undefined ? request : { [STORED_NAME.isCompact]: isCompact, ...request })
}

export function readFeedRequest(decoded: unknown): FeedRequest {
  const sent = decoded as FeedRequest & { readonly [STORED_NAME.isCompact]?: boolean }
  return { isCompact: sent[STORED_NAME.isCompact], ...sent }
}

export const NO_ACTOR_MESSAGE = packFrame([NO_ACTOR])
export const END_MESSAGE = packFrame([END])

/**
 * Encodes a state as a list of fixed fields, followed by the state's bytes. An optional last item of the list has
 * further fields of the view.
 * @param isWhole whether the subscriber needs the whole view, and not only value, tags and status
 */
export function stateMessage(address: string, committed: CommittedState, isWhole: boolean): Uint8Array {
  const { seq, version, at, state, snapshot } = committed
  const { status, value, tags } = snapshot
  const head: unknown[] = [STATE, address, seq, version, at, status, value, [...tags]]
  if (isWhole) head.push({ ...actorView(address, committed), state: null })
  else if (committed.failure !== undefined) head.push({ failure: committed.failure })
  return packFrame(head, state)
}

/** What a feed with `isForEvents` has of an entry. */
export interface EventsView {
  readonly seq: number
  readonly events: readonly ActorEvent[]
  /** The position of the journal when the entry was read. */
  readonly position?: number
  /** The position of the entry itself, and the actor's incarnation. */
  readonly origin?: EventOrigin | undefined
}

/** Encodes the events of an entry in the form of `stateMessage`, with empty places for the fields of the state. */
export function eventsMessage(
  address: string,
  seq: number,
  events: readonly ActorEvent[],
  position: number,
  origin?: EventOrigin,
): Uint8Array {
  return packFrame([STATE, address, seq, null, null, null, null, [], { events, position, origin }])
}

export function errorMessage(error: PerdureError | SetupError): Uint8Array {
  return packFrame([ERROR, errorBody(error)])
}

/** @throws Error for a malformed message. */
export function readFeedMessage(bytes: Uint8Array): FeedMessage {
  const { head, state } = readFrame(bytes)
  const [kind, ...fields] = head as [number, ...unknown[]]
  if (kind === NO_ACTOR) return { kind: 'nobody' }
  if (kind === END) return { kind: 'end' }
  if (kind !== STATE) return { kind: 'error', error: errorIn(fields[0]) }
  const [id, seq, version, at, status, value, tags, rest] = fields as [
    string,
    number,
    string,
    number,
    ActorStatus,
    unknown,
    readonly string[],
    ActorView | undefined,
  ]
  const view = { id, seq, version, at, status, value, tags, state }
  return { kind: 'state', view: rest === undefined ? view : { ...rest, ...view } }
}

/** Reads one feed, until it ends or the returned function is called. @throws an error when the owner cannot be asked now */
export function openFeed(
  client: ClusterClient,
  limits: Limits,
  request: FeedRequest,
  listener: FeedListener,
): () => void {
  let isOver = false
  const finish = (last: () => void) => {
    if (isOver) return
    isOver = true
    last()
  }
  const lost = (error: unknown) => finish(() => listener.lost(error))
  const receive = (bytes: Uint8Array) => {
    const message = readFeedMessage(bytes)
    if (message.kind === 'end' || message.kind === 'error') feed.end()
    if (message.kind === 'error') return lost(message.error)
    listener.answered()
    if (message.kind === 'end') finish(listener.ended)
    else listener.next(message.kind === 'state' ? message.view : undefined)
  }
  const ofOwner: OwnerFeedListener = shortLived({
    next: bytes => {
      try {
        if (!isOver) receive(bytes)
      } catch (error) {
        feed.leave()
        lost(error)
      }
    },
    moved: () => finish(listener.ended),
    lost,
  })
  const { address } = request
  const timeoutMs = limits.changesWaitMs + limits.remoteReplyMsMax
  const type = subjectTypeOf('follow', { address })
  const feed = client.owners.follow(client.shardOf(address), requestBody(request), timeoutMs, ofOwner, type)
  return () => finish(() => feed.leave())
}

/** The verb `changes`. The next feed is opened only when the reader has consumed the last, which bounds what is buffered. */
export async function* changesFromFeeds(
  { address, after, signal, onOpen }: Input<'changes'>,
  watch: Transport['watch'],
): AsyncGenerator<ActorView> {
  const changed = new Wakeup()
  const views: ActorView[] = []
  // The next feed continues after the state with this `seq` and `at`. While there is no actor, the cursor is 0.
  let cursor = after
  let at: number | undefined
  let failure: { readonly error: unknown } | undefined
  let closeFeed: (() => void) | undefined
  const listener: FeedListener = {
    answered: () => onOpen?.(),
    next: view => {
      // Without a cursor the feed begins with the current state, which is not a change.
      if (cursor !== undefined) views.push(view as ActorView)
      cursor = view?.seq ?? 0
      at = view?.at
      changed.notify()
    },
    ended: () => {
      closeFeed = undefined
      changed.notify()
    },
    lost: error => {
      failure = { error }
      changed.notify()
    },
  }
  const removeAbortListener = signal && onAbort(signal, changed.notify)
  try {
    while (signal?.aborted !== true) {
      if (views.length > 0) yield views.shift()!
      else if (failure !== undefined) throw failure.error
      else if (closeFeed !== undefined) await changed.wait()
      else closeFeed = watch(cursor === undefined ? { address } : { address, after: cursor, at }, listener)
    }
  } finally {
    removeAbortListener?.()
    closeFeed?.()
  }
}
