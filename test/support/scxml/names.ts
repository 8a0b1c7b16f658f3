/** Converts SCXML state ids and event descriptors to XState's. */

/** Replaces dots, which are separators in XState's paths. */
export function stateId(id: string): string {
  return id.replaceAll('.', '$')
}

/** XState's type for an event named in SCXML. */
export function eventType(name: string): string {
  return name
    .replace(/^done\.invoke(?=\.|$)/, 'xstate.done.actor')
    .replace(/^done\.state\.(.+)$/, (_, id: string) => `xstate.done.state.${stateId(id)}`)
    .replace(/^done\.state$/, 'xstate.done.state')
}

/** Converts SCXML descriptors to XState's. `a`, `a.*` and `a.` all match `a` and every event below it. */
export function descriptors(event: string): readonly string[] {
  return event
    .trim()
    .split(/\s+/)
    .map(each => (each === '*' ? each : eventType(each.replace(/\.\*?$/, ''))))
}

/** Whether an SCXML descriptor, in XState's form, matches an event type or another descriptor. */
export function covers(descriptor: string, type: string): boolean {
  return descriptor === '*' || type === descriptor || type.startsWith(`${descriptor}.`)
}
