/** The events that wait for room in their actors, for `system` and `doctor`. */

import type { Finding, SystemView } from '#actors/contract/system.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { WaitingCommands } from '#runtime/core/engine/index.ts'

type Part = Pick<SystemView, 'queuedEvents'>

const LONGEST_MAX = 3

export function queuedEventsIn({ room, queues }: WaitingCommands): Part {
  const longest = Array.from(queues, ([actor, { events }]) => ({ actor, count: events.length }))
  return mergedQueuedEvents([{ queuedEvents: { count: room.count, longest } }])
}

export function mergedQueuedEvents(parts: readonly Part[]): Part {
  const all = parts.flatMap(({ queuedEvents }) => queuedEvents ?? [])
  const count = all.reduce((sum, part) => sum + part.count, 0)
  const longest = all.flatMap(part => part.longest).sort((a, b) => b.count - a.count)
  return count === 0 ? {} : { queuedEvents: { count, longest: longest.slice(0, LONGEST_MAX) } }
}

export function queuedEventFindings({ queuedEvents }: Part): Finding[] {
  if (queuedEvents === undefined) return []
  const longest = queuedEvents.longest.map(({ actor, count }) => `${count} for ${actor}`)
  return [
    {
      about: 'queued events',
      verdict: STORED_NAME.warning,
      found: `${queuedEvents.count}, of which ${longest.join(', ')}`,
      advice:
        "they are delivered once their actor has room and the runtime is not paused; 'perdure why' says what it waits for",
    },
  ]
}
