/** The snapshot of an actor that users get: what its logic shows, with the number of the entry and the actor's version. */
import { inspect } from 'node:util'
import type { AnyActorLogic } from 'xstate'
import { normalize, toErrorValue } from '../../../actors/codec/codec.js'
import { InvalidEventError, NotStartedError, StepFailedError } from '../../../actors/errors/errors.js'
import { explained } from '../../../actors/errors/wire-error.js'
import { parentOf } from '../../../actors/model/address.js'
import type { ActorSnapshot } from '../../../actors/model/logic.js'
import type { Recipient } from './sending.js'
import type { CommittedState } from './service.js'
import type { DurableSnapshot } from './types.js'

/**
 * Properties with values of the user. The actor keeps using these objects, and later steps may change them in place. So users get copies,
 * made on first access: decoded from the stored state where that is possible.
 */
const OWN: ReadonlySet<string> = new Set(['value', 'context', 'output', 'error'])

/** Can be written as JSON, which leaves out its methods. */
export function durableSnapshot<L extends AnyActorLogic>(seen: CommittedState): DurableSnapshot<L> {
  return new ShownSnapshot(seen) as unknown as DurableSnapshot<L>
}

/**
 * One is created for every answer and every state that is read during a wait, and most are hardly used. So the getters are defined
 * once for all, and values are decoded on first access.
 */
class ShownSnapshot {
  readonly seq: number
  readonly version: string
  readonly #seen: CommittedState
  #copies: Record<string, unknown> | undefined
  #read: ActorSnapshot | undefined

  constructor(seen: CommittedState) {
    this.#seen = seen
    this.seq = seen.seq
    this.version = seen.version
    // Written out, since properties that are set by a computed name cost several times as much.
    const { outline } = seen
    const from: Readonly<Partial<ActorSnapshot>> = outline ?? seen.snapshot
    const shown = this as Record<string, unknown>
    const { value, context, status, output, error, tags } = from
    if (isObject(value)) this.#showCopy('value')
    else if ('value' in from) shown.value = value
    if (outline !== undefined || isObject(context)) this.#showCopy('context')
    else if ('context' in from) shown.context = context
    shown.status = status
    if (outline !== undefined || isObject(output)) this.#showCopy('output')
    else if ('output' in from) shown.output = output
    if (outline !== undefined || isObject(error)) this.#showCopy('error')
    else if ('error' in from) shown.error = error
    if (tags instanceof Set) shown.tags = tags.size === 0 ? new Set() : new Set(tags)
    else if ('tags' in from) shown.tags = tags
  }

  #showCopy(key: string): void {
    Object.defineProperty(this, key, ShownSnapshot.#copied[key]!)
  }

  static readonly #copied: Readonly<Record<string, PropertyDescriptor>> = Object.fromEntries(
    [...OWN].map(key => {
      const get = function (this: ShownSnapshot) {
        return this.#copyOf(key)
      }
      return [key, { get, enumerable: true }]
    }),
  )

  #copyOf(key: string): unknown {
    if (key !== 'value' && this.#seen.logic !== undefined)
      return this.#own[key as 'context' | 'output' | 'error']
    this.#copies ??= {}
    this.#copies[key] ??= normalize(this.#from[key])
    return this.#copies[key]
  }

  /** The complete state, decoded for this snapshot alone. */
  get #own(): ActorSnapshot {
    const { logic, state, snapshot } = this.#seen
    this.#read ??= logic === undefined ? snapshot : logic.snapshot(logic.decode(state))
    return this.#read
  }

  get #from(): Readonly<Record<string, unknown>> {
    return this.#seen.snapshot as unknown as Readonly<Record<string, unknown>>
  }

  #bound(name: string, from = this.#from): unknown {
    const method = from[name]
    return typeof method === 'function' ? method.bind(from) : method
  }

  get matches(): unknown {
    return this.#bound('matches')
  }

  get hasTag(): unknown {
    return this.#bound('hasTag')
  }

  /** Runs guards, which get the context. */
  get can(): unknown {
    return this.#bound('can', this.#own as unknown as Readonly<Record<string, unknown>>)
  }

  toJSON(): object {
    return { ...this, tags: [...(this.#from.tags as Set<string>)] }
  }

  /** Shows the contents when the snapshot is printed. */
  [inspect.custom](): object {
    return { ...this }
  }
}

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null
}

// Runs a selector: a named question about an actor's state.

/** @throws PerdureError `InvalidEvent` for an unknown selector, `NotFound`, `StepFailed` when the selector throws. */
export async function selected(
  { address, behavior, service }: Recipient,
  name: string,
  show: (seen: CommittedState) => unknown = durableSnapshot,
): Promise<unknown> {
  const { selectors, type } = behavior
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
  if (seen === undefined) throw new NotStartedError(address)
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
