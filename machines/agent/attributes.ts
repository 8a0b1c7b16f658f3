/** What the setting `attributes` sees of an agent's state. */
import type { Behavior } from '#actors/model/definition.ts'
import type { AgentData } from './state.ts'
import type { AgentOutline } from './types.ts'

/**
 * Lets the function see an outline in place of the snapshot. The outline has no text that a user or the model has
 * written, since an attribute that is too long would fail the step.
 */
export function onOutline({ of, fingerprint }: NonNullable<Behavior['attributes']>): Behavior['attributes'] {
  return { of: snapshot => of(outlineOf(Object(snapshot).context) as never), fingerprint }
}

/** An agent from before format 4 has neither messages nor a queue. */
function outlineOf({ messages = [], queued = [], waiting = [] }: Partial<AgentData>): AgentOutline {
  const all = [...messages, ...queued.map(item => item.message)]
  return {
    messages: all.map(({ role, metadata }) => ({ role, metadata })),
    waiting: waiting.map(call => ({ toolName: call.toolName, for: call.for })),
  }
}
