/**
 * Runs a custom action after the commit. The action gets copies of its arguments, so it cannot change the state. If it
 * changes its copy of the context, that is reported. References in the arguments keep the action's sender, so that a
 * listener which the action has registered can send through them too.
 */

import { types } from 'node:util'
import { encode, ownCopy } from '#actors/codec/codec.ts'
import { Reference, type Sender, senders } from '#actors/model/address.ts'
import { once } from '../../common/once.ts'
import { withSnapshotMethods } from './child-snapshot.ts'
import { replaceReferences } from './references.ts'
import type { Release } from './spawned-children.ts'
import type { SelfReference } from './system.ts'
import type { ListedAction, OpenSnapshot } from './types.ts'

/**
 * @param release replaces the children that the step has spawned by references
 * @param before the state before the step
 */
export function runAction({ info, params, exec }: ListedAction, release: Release, before: unknown): unknown {
  const given = new ActionArguments(release, before as OpenSnapshot | undefined)
  try {
    const result = exec!(given.info(info), given.params(params, info))
    // An async action may also change the context after an `await`, so it is checked again when it has finished.
    return types.isPromise(result) ? result.finally(() => given.reportWrites()) : result
  } finally {
    given.end()
    given.reportWrites()
  }
}

class ActionArguments {
  /** Carries out `ref.send()` for this action, and takes reports of its mistakes. */
  readonly #sender = senders.ofAction()
  readonly #release: Release
  #before: OpenSnapshot | undefined
  #isOver = false
  /** Keeps equal references identical. */
  #bound: Map<Reference, Reference> | undefined
  /** The action's copies of the context and of its parts, with their bytes before it got them. */
  #watched: (readonly [copy: unknown, bytes: Uint8Array])[] = []

  constructor(release: Release, before: OpenSnapshot | undefined) {
    this.#release = release
    this.#before = before
  }

  /** Context and event are copied on first access, since most actions use little of them. */
  info(info: ListedAction['info']): object {
    const context = once(() => this.#watch(this.#own(this.#release(info.context))))
    const event = once(() =>
      withSnapshotMethods(this.#own(this.#release(info.event)), info.event, info.event),
    )
    const self = once(() => this.#self(info.self as SelfReference))
    return {
      ...info,
      get context() {
        return context()
      },
      get event() {
        return event()
      },
      get self() {
        return self()
      },
    }
  }

  /** Copies the parts that belong to the actor's state. Other values are passed on unchanged, since the action may be meant to change them. */
  params(params: unknown, { context, event }: ListedAction['info']): unknown {
    if (typeof params !== 'object' || params === null) return params
    // Maps each object within the event or the context to the one of the two that contains it. The first
    // `replaceReferences` only walks over those objects, and replaces nothing.
    const known = new Map<object, unknown>()
    for (const value of [event, context])
      replaceReferences(value, part => {
        known.set(part, value)
        return undefined
      })
    return replaceReferences(this.#release(params), part => {
      if (!known.has(part) && !(part instanceof Reference)) return undefined
      const copy = withSnapshotMethods(this.#own(part), part, event)
      return known.get(part) === context ? this.#watch(copy) : copy
    })
  }

  /** Reports an error if the action has changed one of its copies of the context. */
  reportWrites(): void {
    if (this.#watched.every(([copy, bytes]) => Buffer.compare(bytesOf(copy), bytes) === 0)) return
    // The check runs twice for an async action, and one change is reported only once.
    this.#watched = []
    this.#sender?.report?.(new Error('it has changed the context, and that change is not stored: use assign'))
  }

  #watch<Value>(copy: Value): Value {
    this.#watched.push([copy, bytesOf(copy)])
    return copy
  }

  end(): void {
    this.#isOver = true
    this.#before = undefined
  }

  /** Returns the action's own copy of a value, with references that send through the action's sender. */
  #own<Value>(value: Value): Value {
    if (value instanceof Reference) return this.#bind(value) as Value
    return replaceReferences(ownCopy(value), part =>
      part instanceof Reference ? this.#bind(part) : undefined,
    )
  }

  #bind(reference: Reference): Reference {
    this.#bound ??= new Map()
    return this.#bound.getOrInsertComputed(reference, () => new ActionReference(reference, this.#sender))
  }

  #self(self: SelfReference): Reference {
    const property = (get: () => unknown) => ({ get })
    return Object.defineProperties(this.#bind(self), {
      system: { value: self.system },
      sessionId: { value: self.sessionId },
      _parent: property(() => this.#bind(self._parent)),
      getSnapshot: { value: () => this.#snapshot() },
    })
  }

  /**
   * Implements `self.getSnapshot()`. It works only until the action returns, since the actor may then have another
   * state.
   */
  #snapshot(): unknown {
    if (this.#isOver) throw new Error('self.getSnapshot() has no answer once the action has returned')
    const before = this.#before
    if (before === undefined) return undefined
    const children = Object.entries(before.children).map(([id, child]) => [id, this.#own(child)])
    return Object.create(before, {
      context: { value: this.#own(before.context) },
      children: { value: Object.fromEntries(children) },
    })
  }
}

/** Empty for a value that cannot be stored. */
function bytesOf(value: unknown): Uint8Array {
  try {
    return encode(value)
  } catch {
    return new Uint8Array()
  }
}

/** Lets the references in a value send through that sender. Returns the value itself if it has none. */
export function withSender<Value>(value: Value, sender: Sender): Value {
  return replaceReferences(value, part =>
    part instanceof Reference ? new ActionReference(part, sender) : undefined,
  )
}

class ActionReference extends Reference {
  readonly #id: string
  readonly #sender: Sender | undefined

  constructor({ address, instance, id }: Reference, sender: Sender | undefined) {
    super(address, instance)
    this.#id = id
    this.#sender = sender
  }

  override get id(): string {
    return this.#id
  }

  override send(event: unknown): void {
    // While a machine computes a step, a send belongs to that step, even through a reference that an action has kept.
    if (senders.ofStep !== undefined || this.#sender === undefined) super.send(event)
    else this.#sender.send(this, event)
  }
}
