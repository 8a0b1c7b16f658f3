/** Encodes the messages of a feed: a state, the absence of the actor, the end of the feed, or an error. */

import type { ActorView } from '../../../actors/contract/views.js'
import type { PerdureError, SetupError } from '../../../actors/errors/errors.js'
import { errorBody } from '../../../actors/errors/wire-error.js'
import type { Address } from '../../../actors/model/address.js'
import type { ActorStatus } from '../../../actors/model/logic.js'
import { packFrame, readFrame } from '../../../cluster/index.js'
import { actorView } from '../../api/common/views.js'
import { errorIn } from '../../api/control/wire-reply.js'
import type { CommittedState } from '../handle/service.js'
import type { StateView } from '../remote/remote-snapshots.js'

export type FeedMessage =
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

export const NO_ACTOR_MESSAGE = packFrame([NO_ACTOR])
export const END_MESSAGE = packFrame([END])

export function stateMessage(address: string, committed: CommittedState, isBare: boolean): Uint8Array {
  const { seq, version, at, state, snapshot } = committed
  const { status, value, tags } = snapshot
  const head: unknown[] = [STATE, address, seq, version, at, status, value, [...tags]]
  if (!isBare) head.push({ ...actorView(address, committed), state: null })
  else if (committed.failure !== undefined) head.push({ failure: committed.failure })
  return packFrame(head, state)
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
  return { kind: 'state', view: { ...rest, id, seq, version, at, status, value, tags, state } }
}

export interface FeedRequest {
  readonly address: Address
  /** The last state that the subscriber has. Absent: the current state is sent first, or that there is no actor. */
  readonly after?: number
  /** Whether to send only value, tags and status besides the encoded state. */
  readonly isBare?: boolean
  /** Whether the subscriber only waits for the actor's end, so that states before it may be left out. Older owners send them all. */
  readonly isForEnd?: boolean
}
