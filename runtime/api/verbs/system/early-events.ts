/** The events that busy machines have ignored, for `system` and `doctor`. */

import type { Finding, SystemView } from '#actors/contract/system.js'

type Part = Pick<SystemView, 'ignoredEarlyEvents'>

export const EARLY_EVENTS = 'early events'

export function mergedEarlyEvents(parts: readonly Part[]): Part {
  const all = parts.flatMap(({ ignoredEarlyEvents }) => ignoredEarlyEvents ?? [])
  const count = all.reduce((sum, part) => sum + part.count, 0)
  return all[0] === undefined ? {} : { ignoredEarlyEvents: { ...all[0], count } }
}

export function earlyEventFindings({ ignoredEarlyEvents }: Part): Finding[] {
  if (ignoredEarlyEvents === undefined) return []
  const { count, actor, event } = ignoredEarlyEvents
  return [
    {
      about: EARLY_EVENTS,
      verdict: 'note',
      found: `busy machines have ignored ${count} since the start, such as '${event}' for ${actor}`,
      advice:
        "list such events under 'defer'. The log names each actor: send its event again if it still matters",
    },
  ]
}
