/**
 * The actions that start and stop children: `spawnChild`, which also starts a state's invocations, `stopChild`, and `assign`
 * with its `spawn`.
 */

import { childIn } from '../interpreter/stored-state.ts'
import type { AnyStateMachine } from '../interpreter/types.ts'
import type { ActionArgs, Op, RunningStep, SpawnedChild, SpawnedChildOptions } from './running-step.ts'

export interface SpawnChild {
  readonly id?: string | ((args: ActionArgs) => string) | undefined
  readonly systemId?: string | undefined
  readonly src: unknown
  readonly input?: unknown
  readonly syncSnapshot?: boolean | undefined
}

export function spawnChildOp(machine: AnyStateMachine, action: SpawnChild): Op {
  const { id, systemId, src, input, syncSnapshot } = action
  // Named logic is looked up at the first run. If the name is unknown, the action is recorded without an `actorRef`,
  // and the step fails when its effects are made.
  let logic = typeof src === 'string' ? undefined : (src as object)
  return step => {
    if (typeof src === 'string') logic ??= namedLogic(machine, src)
    const resolvedId = typeof id === 'function' ? id(step.args()) : id
    let actorRef: SpawnedChild | undefined
    let given: unknown
    if (logic) {
      given = typeof input === 'function' ? input(step.data()) : input
      actorRef = step.spawn(logic, src, { id: resolvedId, input: given, syncSnapshot, systemId })
    }
    step.addChild(String(resolvedId), actorRef)
    step.record('xstate.spawnChild', { id, systemId, actorRef, src, input: given })
  }
}

type StoppedChild = string | { readonly id: string } | ((args: ActionArgs, params: unknown) => unknown)

export function stopChildOp(child: StoppedChild): Op {
  return (step, params) => {
    const named = typeof child === 'function' ? child(step.args(), params) : child
    const found = (typeof named === 'string' ? childIn(step.children, named) : named) as
      | { id: string }
      | undefined
    // XState makes a new snapshot even if there is no such child, so the step counts as changed either way.
    if (found) step.removeChild(found.id)
    else step.changed = true
    step.record('xstate.stopChild', found)
  }
}

type Assigner = (given: AssignArgs, params: unknown) => unknown
type Assignment = Assigner | Readonly<Record<string, unknown>>

interface AssignArgs {
  readonly context: unknown
  readonly event: unknown
  readonly spawn: Spawn
  readonly self: unknown
  readonly system: unknown
}

type Spawn = (src: unknown, options?: SpawnOptions) => SpawnedChild
type SpawnOptions = SpawnedChildOptions & { readonly input?: unknown }

/**
 * `assign`, including the `spawn` function that it passes to user code.
 */
export function assignOp(machine: AnyStateMachine, assignment: Assignment): Op {
  return (step, params) => {
    // XState's message.
    if (!step.context)
      throw new Error(
        'Cannot assign to undefined `context`. Ensure that `context` is defined in the machine config.',
      )
    const { context, event, self, system } = step
    let spawned: Record<string, SpawnedChild> | undefined
    const spawn: Spawn = (src, options) => {
      const child = spawnFromAssign(machine, step, context, src, options)
      spawned ??= {}
      spawned[child.id] = child
      return child
    }
    const args: AssignArgs = { context, event, spawn, self, system }
    const update =
      typeof assignment === 'function' ? assignment(args, params) : byField(assignment, args, params)
    step.context = Object.assign({}, context, update)
    step.changed = true
    for (const id in spawned) step.addChild(id, spawned[id])
  }
}

function byField(
  assignment: Readonly<Record<string, unknown>>,
  args: AssignArgs,
  params: unknown,
): Record<string, unknown> {
  const update: Record<string, unknown> = {}
  for (const key in assignment) {
    const value = assignment[key]
    update[key] = typeof value === 'function' ? (value as Assigner)(args, params) : value
  }
  return update
}

function spawnFromAssign(
  machine: AnyStateMachine,
  step: RunningStep,
  context: unknown,
  src: unknown,
  options: SpawnOptions = {},
): SpawnedChild {
  const { id, systemId, syncSnapshot } = options
  if (typeof src !== 'string')
    return step.spawn(src as object, src, { id, systemId, syncSnapshot, input: options.input })
  const logic = namedLogic(machine, src)
  if (!logic) throw new Error(`Actor logic '${src}' not implemented in machine '${machine.id}'`)
  const { event, self } = step
  const input = typeof options.input === 'function' ? options.input({ context, event, self }) : options.input
  return step.spawn(logic, src, { id, systemId, syncSnapshot, input })
}

/** Matches the name that XState gives to inline logic: `xstate.invoke.<index>.<id of the state>`. */
const inline = /^xstate\.invoke\.(\d+)\.(.*)/s

/**
 * The logic for the name of an actor, or for an inline invocation.
 */
function namedLogic(machine: AnyStateMachine, src: string): object | undefined {
  const [, index, id] = inline.exec(src) ?? []
  if (index === undefined || id === undefined)
    return (machine.implementations.actors as Record<string, object>)[src]
  const { invoke } = machine.getStateNodeById(id).config as { invoke?: unknown }
  const invocation = Array.isArray(invoke) ? invoke[Number(index)] : invoke
  return (invocation as { src: object }).src
}
