/** Snapshots, and the conditions of waits, without the code of the actor. */

import type { ActorView } from '#actors/contract/views.ts'
import { InvalidEventError, NeverReachedError, StepFailedError } from '#actors/errors/errors.ts'
import { causeOf } from './values.ts'

export class Snapshot {
  readonly seq: number
  readonly version: string
  readonly status: ActorView['status']
  readonly value: unknown
  readonly context: unknown
  readonly output: unknown
  readonly error: unknown
  readonly tags: Set<string>
  declare readonly inferred?: true

  constructor(view: ActorView) {
    this.seq = view.seq
    this.version = view.version
    this.status = view.status
    this.value = view.value
    this.context = view.context
    this.output = view.output
    this.error = view.error
    this.tags = new Set(view.tags)
    if (view.inferred) this.inferred = true
  }

  /** A getter, so that it can be destructured. */
  get matches(): (state: unknown) => boolean {
    return state => pathsOf(state).every(path => pathsOf(this.value).includes(path))
  }

  get hasTag(): (tag: string) => boolean {
    return tag => this.tags.has(tag)
  }

  toJSON(): object {
    return { ...this, tags: [...this.tags] }
  }
}

/** Returns all state paths that a state value is in. For example, `{ a: 'b' }` is in `a` and in `a.b`. */
function pathsOf(value: unknown): string[] {
  if (typeof value === 'string') return [value]
  return Object.entries(value ?? {}).flatMap(([key, inner]) => [
    key,
    ...pathsOf(inner).map(path => `${key}.${path}`),
  ])
}

export type Condition = string | readonly string[] | ((snapshot: Snapshot) => boolean)

/** @throws InvalidEventError for a malformed condition */
function predicateOf(actorId: string, until: Condition): (snapshot: Snapshot) => boolean {
  if (typeof until === 'function') return until
  if (Array.isArray(until) && until.length > 0) {
    const predicates = until.map(name => predicateOf(actorId, name))
    return snapshot => predicates.some(matches => matches(snapshot))
  }
  if (typeof until !== 'string' || /^#?$/.test(until))
    throw new InvalidEventError(
      actorId,
      "'until' to be a state path such as 'a.b', a '#tag' or 'done'",
      `'${until}'`,
    )
  if (until.startsWith('#')) return snapshot => snapshot.hasTag(until.slice(1))
  return snapshot => snapshot.matches(until) || (until === 'done' && snapshot.status !== 'active')
}

/**
 * Returns a function that tests a state against `until`. That function throws if the state does not match and the actor
 * has failed or ended.
 * @throws InvalidEventError for a malformed condition
 */
export function testOf(actorId: string, until: Condition, commandId?: string): (view: ActorView) => boolean {
  const matches = predicateOf(actorId, until)
  return view => {
    if (matches(new Snapshot(view))) return true
    const { status, value, seq, failure, error } = view
    if (failure !== undefined || status === 'error') {
      const cause = causeOf(failure ?? error)
      throw new StepFailedError(actorId, seq, cause.message, cause)
    }
    if (status === 'active') return false
    const state = pathsOf(value).at(-1)
    const why = `it ${status === 'done' ? 'has ended' : 'was terminated'}${state === undefined ? '' : ` in state '${state}'`}`
    throw new NeverReachedError(actorId, typeof until === 'string' ? until : undefined, why, {
      status,
      value,
      commandId,
    })
  }
}
