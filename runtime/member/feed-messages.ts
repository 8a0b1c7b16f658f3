/** Encodes the messages of a feed: a state, the absence of the actor, the end of the feed, or an error. */
import type { PerdureError, SetupError } from '../../actors/errors.js'
import type { ActorStatus } from '../../actors/logic.js'
import type { ActorView } from '../../actors/views.js'
import { errorBody } from '../../actors/wire-error.js'
import { packFrame, readFrame } from '../../cluster/index.js'
import { errorIn } from '../api/control/wire-answer.js'
import { actorView } from '../api/views.js'
import type { StateView } from '../client/remote/remote-seen.js'
import type { SeenActor } from '../client/service.js'

export type FeedMessage =
  /** Without the state's contents, if the request did not ask for them. */
  | { readonly kind: 'state'; readonly view: StateView | ActorView }
  | { readonly kind: 'nobody' }
  /** A normal end: open another feed to continue. */
  | { readonly kind: 'end' }
  | { readonly kind: 'error'; readonly error: PerdureError | SetupError }

/** First item of each message. */
const STATE = 1
const NOBODY = 2
const END = 3
const ERROR = 4

export const NO_ACTOR_MESSAGE = packFrame([NOBODY])
export const END_MESSAGE = packFrame([END])

export function stateMessage(address: string, seen: SeenActor, isBare: boolean): Uint8Array {
  const { seq, version, at, state, snapshot } = seen
  const { status, value, tags } = snapshot
  const head: unknown[] = [STATE, address, seq, version, at, status, value, [...tags]]
  if (!isBare) head.push({ ...actorView(address, seen), state: null })
  else if (seen.failure !== undefined) head.push({ failure: seen.failure })
  return packFrame(head, state)
}

export function errorMessage(error: PerdureError | SetupError): Uint8Array {
  return packFrame([ERROR, errorBody(error)])
}

/** @throws Error for a malformed message. */
export function readFeedMessage(bytes: Uint8Array): FeedMessage {
  const { head, state } = readFrame(bytes)
  const [kind, ...facts] = head as [number, ...unknown[]]
  if (kind === NOBODY) return { kind: 'nobody' }
  if (kind === END) return { kind: 'end' }
  if (kind !== STATE) return { kind: 'error', error: errorIn(facts[0]) }
  const [id, seq, version, at, status, value, tags, shown] = facts as [
    string,
    number,
    string,
    number,
    ActorStatus,
    unknown,
    readonly string[],
    ActorView | undefined,
  ]
  return { kind: 'state', view: { ...shown, id, seq, version, at, status, value, tags, state } }
}
