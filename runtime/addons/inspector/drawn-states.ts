/**
 * Keeps the states that a viewer is sent within the chart that it was sent. The chart of a workflow cannot know the names of inline
 * steps, so it gets one state for all of them; each is also shown as an actor under its name.
 */
import type { AnyStateMachine } from 'xstate'
import { configView } from '#machines/statechart/diagram/config-view.js'
import { drawnAs } from '#machines/statechart/machine-of.js'

const INLINE = 'step'
const STOPPED = { stopped: { type: 'final' } }

export function drawnConfig(machine: AnyStateMachine): object {
  const config: { readonly states?: object } = configView(machine)
  const { kind } = drawnAs(machine)
  if (kind !== 'workflow' && kind !== 'agent') return config
  return { ...config, states: { ...config.states, ...(kind === 'workflow' && { [INLINE]: {} }), ...STOPPED } }
}

export function drawnValue(machine: AnyStateMachine | undefined, value: unknown): unknown {
  if (machine === undefined || drawnAs(machine).kind !== 'workflow') return value
  const names = typeof value === 'string' ? [value] : Object.keys(Object(value))
  const isDrawn = (name: string): boolean =>
    Object.hasOwn(machine.states, name) || Object.hasOwn(STOPPED, name)
  const drawn = [...new Set(names.map(name => (isDrawn(name) ? name : INLINE)))]
  return drawn.length === 1 ? drawn[0] : Object.fromEntries(drawn.map(name => [name, {}]))
}
