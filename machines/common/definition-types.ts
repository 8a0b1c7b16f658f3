/**
 * Types of definitions. Clients infer the types of an actor from the logic in them.
 */

import type { AnyActorLogic, AnyStateMachine, SnapshotFrom, StateSchemaFrom } from 'xstate'
import type { ChangedEvent } from '#actors/model/commit.ts'
import type { Definition } from '#actors/model/definition.ts'

/** Named functions of a state. `nowMs` is the current time; a selector must not read a clock. `argument` comes from `select`. */
export type Selectors<Logic extends AnyActorLogic> = Record<
  string,
  (snapshot: SnapshotFrom<Logic>, nowMs: number, argument: never) => unknown
>

/** A definition that may declare search attributes. */
export interface Searchable<Found> {
  /** Computes the attributes that `list` and `count` can search. */
  readonly attributes?: (snapshot: never) => Found
}

/** A definition, to be passed to a runtime or a client. */
export interface ActorDefinition<
  Logic extends AnyActorLogic,
  Named = Record<never, never>,
  Found = Record<never, never>,
  ParsedInput = unknown,
  // Given as `Name | (string & {})`, so that definitions with different names remain assignable to each other.
  Type extends string = string,
> extends Definition,
    Searchable<Found> {
  /**
   * The machine that was passed to the definition. For a store, this is equivalent XState logic, which runs under
   * `createActor`.
   */
  readonly machine: Logic
  /** The selectors, as they were given. */
  readonly selectors: Named
  /** Only a type: what the `input` schema returns. */
  readonly '~parsed'?: { readonly input: ParsedInput }
  /** Only a type: the value of `type`, by which `perdure/client` finds the definition. */
  readonly '~type'?: Type
}

/** Lets a function that defines an actor infer `Changes` from the option `emitChanges`. */
export interface ChangesOption<Changes extends boolean> {
  readonly emitChanges?: Changes
}

/** The event that `emitChanges: true` adds to those that an actor publishes. */
export type ChangeEvents<Changes> = [Changes] extends [true] ? ChangedEvent : never

/** The `id` of a machine from `setup`, which is its default `type`. */
export type MachineId<Machine extends AnyStateMachine> =
  StateSchemaFrom<Machine> extends { readonly id: infer Id extends string } ? Id : string

/** A definition of any type. */
export interface AnyDefinition extends Definition, Searchable<object> {
  readonly machine: AnyActorLogic
  readonly selectors: Readonly<Record<string, (snapshot: never, nowMs: number, argument: never) => unknown>>
}

/** The logic of a definition, or the logic itself. */
export type LogicOf<Actor> = Actor extends AnyDefinition ? Actor['machine'] : Actor
