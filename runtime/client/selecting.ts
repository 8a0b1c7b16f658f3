/** Runs a selector: a named question about an actor's state. */
import { parentOf } from '../../actors/address.js'
import { toErrorValue } from '../../actors/codec.js'
import { InvalidEventError, NotBornError, StepFailedError } from '../../actors/errors.js'
import type { ActorSnapshot } from '../../actors/logic.js'
import { explained } from '../../actors/restored-error.js'
import { durableSnapshot } from './durable-snapshot.js'
import type { Recipient } from './sending.js'
import type { SeenActor } from './service.js'

/** @throws PerdureError `InvalidEvent` for an unknown selector, `NotFound`, `StepFailed` when the selector throws. */
export async function selected(
  { address, behaviour, service }: Recipient,
  name: string,
  show: (seen: SeenActor) => unknown = durableSnapshot,
): Promise<unknown> {
  const { selectors, type } = behaviour
  const selector = Object.hasOwn(selectors, name) ? selectors[name] : undefined
  if (selector === undefined)
    throw new InvalidEventError(
      address,
      `a selector of ${type}: ${Object.keys(selectors).join(', ') || 'it has none'}`,
      `'${name}'`,
    )
  // The runtime knows the selectors of roots only; those of a child are in the definition that its handle was given.
  if (service.select !== undefined && parentOf(address) === undefined) return service.select(address, name)
  const seen = await service.see(address)
  if (seen === undefined) throw new NotBornError(address)
  try {
    return selector(show(seen) as ActorSnapshot, service.clock.now())
  } catch (error) {
    throw new StepFailedError(
      address,
      seen.seq,
      `selector '${name}': ${explained(toErrorValue(error))}`,
      error,
    )
  }
}
