/**
 * Lists the transitions of a machine, and those that a step takes. The latter come from XState's microstep inspection
 * events, so the machine needs no instrumentation.
 */
import type { AnyMachineSnapshot, AnyStateMachine, AnyStateNode, AnyTransitionDefinition } from 'xstate'
import type { StepContext } from '#actors/model/logic.ts'
import { closeWindow, openWindow } from '#machines/common/deterministic-window.ts'
import { StepSystem } from '#machines/statechart/interpreter/system.ts'

/** Every transition of a machine, as `stage.charging.next always 2`: node, event, place in its list. */
export function transitionsOf(machine: AnyStateMachine): string[] {
  return [...named(machine).values()].sort()
}

const names = new WeakMap<AnyStateMachine, Map<AnyTransitionDefinition, string>>()

function named(machine: AnyStateMachine): Map<AnyTransitionDefinition, string> {
  const known = names.get(machine)
  if (known !== undefined) return known
  const found = new Map<AnyTransitionDefinition, string>()
  const visit = (node: AnyStateNode) => {
    const name = (event: string, list: readonly AnyTransitionDefinition[]) => {
      for (const [index, transition] of list.entries()) {
        const which = list.length > 1 ? ` ${index + 1}` : ''
        found.set(transition, `${node.path.join('.')} ${shortened(event)}${which}`)
      }
    }
    name('always', node.always ?? [])
    for (const [event, list] of node.transitions) name(event, list)
    for (const child of Object.values(node.states)) visit(child)
  }
  visit(machine.root)
  names.set(machine, found)
  return found
}

/** Shortens XState's internal event types to `done`, `error` or `after reviewTerm`. */
function shortened(event: string): string {
  const after = /^xstate\.after\.(\w+)\./.exec(event)
  if (after !== null) return `after ${after[1]}`
  return /^xstate\.(done|error)\.actor\./.exec(event)?.[1] ?? event
}

/** The names of the transitions that an event takes in a state, eventless ones after it included. */
export function transitionsTaken(
  state: AnyMachineSnapshot,
  event: { readonly type: string },
  context: StepContext,
): string[] {
  const taken: string[] = []
  const machine = state.machine as AnyStateMachine
  const system = new StepSystem(machine.id, Number.POSITIVE_INFINITY)
  const note = system._sendInspectionEvent
  system._sendInspectionEvent = inspected => {
    if (inspected.type === '@xstate.microstep')
      for (const transition of inspected._transitions)
        taken.push(
          named(machine).get(transition as unknown as AnyTransitionDefinition) ??
            '? a transition nobody listed',
        )
    note(inspected)
  }
  const self = system.begin(context, state)
  const nothing = () => {}
  const scope = {
    ...{ self, id: '', sessionId: '', system, logger: nothing, defer: nothing },
    ...{ emit: nothing, stopChild: nothing, actionExecutor: nothing },
  }
  const window = openWindow(context)
  try {
    machine.transition(state, event, scope as never)
  } finally {
    closeWindow(window, undefined)
    system.end()
  }
  return taken
}
