/**
 * Another root actor, addressed from within a machine: `sendTo(ref('profile', key), event)`.
 */
import type { ActorRef, AnyEventObject, EventObject, Snapshot } from 'xstate'
import { addressOf } from '../actors/address.js'
import { Reference } from '../actors/reference.js'

/**
 * A reference to the actor `type/key`, which need not exist yet. It may be stored in events and contexts.
 * @throws InvalidKeyError when type or key is invalid.
 */
export function ref<Event extends EventObject = AnyEventObject>(
  type: string,
  key: string,
): ActorRef<Snapshot<unknown>, Event> {
  // For XState's types a reference is a live actor. A machine may only use it with `sendTo`, which needs no more than its
  // data.
  return new Reference(addressOf(type, key)) as unknown as ActorRef<Snapshot<unknown>, Event>
}
