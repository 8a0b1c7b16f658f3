/**
 * Makes sure that every state that a viewer is sent exists in the chart that the viewer was sent. The chart of a
 * workflow cannot know the names of inline steps, so it gets one state that stands for all of them. Each inline step is
 * also shown as an actor under its own name.
 */
import type { AnyStateMachine } from 'xstate'
import { configView } from '#machines/statechart/diagram/config-view.ts'
import { drawnAs } from '#machines/statechart/machine-of.ts'

const INLINE = 'step'
/** The state of a workflow or an agent that was canceled, which its own chart lacks. */
const STOPPED = { stopped: { type: 'final' } }

/** Returns the machine's chart, with the extra states that a workflow or an agent can be in. */
export function drawnConfig(machine: AnyStateMachine): object {
  const config: { readonly states?: object } = configView(machine)
  const { kind } = drawnAs(machine)
  if (kind !== 'workflow' && kind !== 'agent') return config
  return { ...config, states: { ...config.states, ...(kind === 'workflow' && { [INLINE]: {} }), ...STOPPED } }
}

/** Returns a state value in which a workflow's inline steps are replaced by the one state that stands for them. */
export function drawnValue(machine: AnyStateMachine | undefined, value: unknown): unknown {
  if (machine === undefined || drawnAs(machine).kind !== 'workflow') return value
  // The value of an active workflow is the name of its pending step, or an object with a key for each name if it waits
  // for several. The value of a workflow that has ended is its status.
  const names = typeof value === 'string' ? [value] : Object.keys(Object(value))
  const isDrawn = (name: string): boolean =>
    Object.hasOwn(machine.states, name) || Object.hasOwn(STOPPED, name)
  const drawn = [...new Set(names.map(name => (isDrawn(name) ? name : INLINE)))]
  return drawn.length === 1 ? drawn[0] : Object.fromEntries(drawn.map(name => [name, {}]))
}
