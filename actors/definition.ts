/** A definition as the engine sees it: a logic with a type, a version and policies. Made by `defineActor` and `workflow`. */

import type { ActorEvent } from './command.js'
import type { Effect } from './effect.js'
import type { ActorLogic, ActorSnapshot, StepContext } from './logic.js'
import type { ActorRecord } from './record.js'
import type { StartInput } from './revision.js'

/** The property of a public definition that holds its behaviour. */
export const behaviour: unique symbol = Symbol.for('perdure.behaviour')

export interface Behaviour {
  readonly type: string
  /** What it was made from. */
  readonly kind: 'machine' | 'store' | 'workflow'
  /** The given version, or the fingerprint. */
  readonly version: string
  /** Whether a version was given. */
  readonly versioned: boolean
  /** Hash of the definition's structure. */
  readonly fingerprint: string
  /** Hash of structure and source code of the functions. */
  readonly sources: string
  readonly logic: ActorLogic
  /** Of a store: the types of events it takes. */
  readonly storeEvents?: readonly string[]
  /** How its machine is stepped; absent if it is no machine. */
  readonly executor?: Executor
  /** Makes the input for an actor that gets a message before it was started; absent: such a message is refused. */
  readonly create?: (key: string) => unknown
  /** Named functions of a state that other actors and clients may call. */
  readonly selectors: Readonly<Record<string, (snapshot: ActorSnapshot, nowMs: number) => unknown>>
  /** What its actors are searched by. */
  readonly attributes?: SearchedBy
  /** Older versions, for actors that were started on them. */
  readonly previous: readonly Behaviour[]
  readonly migration: Migration
  /** Which ended actors a start replaces; absent: none. */
  readonly reopen?: 'ended' | 'failed'
  readonly unhandled: 'ignore' | 'refuse'
  /** What asks it to come to an end. Absent: its logic is asked. */
  readonly cancelEvent?: ActorEvent
  readonly snapshotEvery: number
  /** How long an actor is kept after its end; undefined: for ever. */
  readonly retainMs?: number
  /** The part of a history that is kept: the newest `entries`, and all entries younger than `ms`. Absent: all. */
  readonly keep?: { readonly entries?: number; readonly ms?: number }
  /** Return what is wrong with an input or an event, or undefined. They run before a command is accepted, not in a step. */
  checkInput(input: unknown): Promise<string | undefined> | string | undefined
  checkEvent(event: ActorEvent): Promise<string | undefined> | string | undefined
}

/** How actors of older versions continue on this one. Both functions are pure, and throw to refuse the upgrade. */
export interface Migration {
  /** Whether the definition has a `migrate`. */
  readonly isDefined: boolean
  /** Calls `migrate`. */
  run(old: OldActor, start: StartInput | undefined): unknown
  /** @param migrated the result of `run`, live or from an entry */
  resume(migrated: unknown, old: OldActor, context: StepContext): Resumed
}

export interface OldActor {
  readonly behaviour: Behaviour
  readonly record: ActorRecord
}

/** The new state, the invocations and timers that continue, and the effects to apply after that. */
export interface Resumed extends Pick<ActorRecord, 'state' | 'invocations' | 'timers'> {
  readonly effects: readonly Effect[]
}

export interface SearchedBy {
  /** Code of the definition: to be run within a step, or as one is. */
  of(snapshot: ActorSnapshot): unknown
  /** What changes with the code. */
  readonly fingerprint: string
}

/** By plans compiled from the machine, or by XState's own interpreter, with the reason. */
export type Executor = { readonly kind: 'compiled' } | { readonly kind: 'reference'; readonly reason: string }

/** What `defineActor` returns, without its types. */
export interface Definition {
  readonly type: string
  readonly version: string
  readonly [behaviour]: Behaviour
}
