/**
 * The internals of XState that this folder uses. XState's own types keep them private, so they are tested in
 * test/machines/statechart/interpreter-facts.test.ts. xstate-internals.ts checks that an untested release has them.
 */
import type { AnyMachineSnapshot, AnyStateMachine, AnyStateNode } from 'xstate'
import type { Reference } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'

export type { AnyStateMachine, AnyStateNode }

/** All states of a machine by id. */
export function statesById(machine: AnyStateMachine): ReadonlyMap<string, AnyStateNode> {
  return (machine as AnyStateMachine & { idMap: Map<string, AnyStateNode> }).idMap
}

/** The method by which a state selects its transitions for an event. */
export interface SelectingNode {
  next(snapshot: AnyMachineSnapshot, event: ActorEvent): unknown
}

/** A child that XState created during a step. It is never started, and its logic is a stand-in. */
export interface SpawnedActor {
  readonly id: string
  readonly src: unknown
  readonly logic: object
  readonly options: { readonly input?: unknown; readonly systemId?: string | undefined }
  readonly _syncSnapshot?: boolean
  /** Set at the end of its step, for code that has kept this object. */
  reference?: Reference | undefined
}

/** The argument of XState's `actionExecutor`. */
export interface ListedAction {
  readonly type: string
  readonly info: { readonly context: unknown; readonly event: ActorEvent; readonly self?: unknown }
  readonly params: unknown
  readonly exec: ((info: unknown, params: unknown) => unknown) | undefined
}

/** A transition XState selected. */
interface SelectedTransition {
  readonly target: unknown
  readonly actions: readonly unknown[]
}

export type InspectionEvent =
  | { readonly type: '@xstate.actor'; readonly actorRef: SpawnedActor }
  | { readonly type: '@xstate.microstep'; readonly _transitions: readonly SelectedTransition[] }

/** A snapshot made here, with the fields that a step completes before it is shared. */
export interface OpenSnapshot {
  readonly machine: AnyStateMachine
  value: unknown
  context: unknown
  status: 'active' | 'done' | 'error' | 'stopped'
  output: unknown
  error: unknown
  tags: ReadonlySet<string>
  children: Record<string, unknown>
  historyValue: Readonly<Record<string, readonly AnyStateNode[]>>
  _nodes: AnyStateNode[]
  /** The actor's own address; set once it has children, whose references may be anywhere in its context. */
  [home]?: string | undefined
}

export const home: unique symbol = Symbol('perdure.home')
