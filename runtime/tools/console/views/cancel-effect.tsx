/** Says whether a cancellation lets an actor, or the actors of a type, clean up. */
import type { DefinitionView } from '#actors/contract/definition.ts'
import type { ActorView } from '#actors/contract/views.ts'
import { useQuery } from '../api/queries.ts'
import { Loaded, Notice } from '../ui/states.tsx'
import { Text } from '../ui/text.tsx'
import { eventsOfState, takenEvents } from './actor/send.tsx'

export function CancelEffect({
  type,
  version,
  actor,
}: {
  type: string
  version?: string
  actor?: ActorView
}) {
  const request = { type, version, ...(actor && { ofActor: actor.id, withUndoCount: true }) }
  return (
    <Loaded query={useQuery('definition', request, { everyMs: false })}>
      {definition => {
        const [isWarning, text] = effectOf(definition, actor)
        const sentence = <Text>{`${actor ? 'This actor' : `An actor of ${type}`} ${text}`}</Text>
        return isWarning ? <Notice tone="warning">{sentence}</Notice> : <p>{sentence}</p>
      }}
    </Loaded>
  )
}

function effectOf(
  definition: DefinitionView,
  actor: ActorView | undefined,
): [isWarning: boolean, text: string] {
  const { kind, cleansUp, cancelEvent, defersCancel, undoCount } = definition
  if (actor?.quarantine?.error !== undefined)
    return [true, 'is suspended: it holds the cancellation, and cleans up nothing until it continues.']
  if (cleansUp === undefined) return [true, 'may end without a clean-up: this runtime cannot tell.']
  if (!cleansUp && kind === 'machine')
    return [
      true,
      'will not clean up, so it refuses the cancellation: its definition has no cancelEvent. Send it an event that refunds or releases, or terminate it.',
    ]
  if (!cleansUp)
    return [
      true,
      'will not clean up: its definition has no cancelEvent, so it ends at once. If it has an event that refunds or releases, send that instead.',
    ]
  if (kind === 'workflow') return [undoCount === 0, `${cleanUpOf(undoCount)} Its catch blocks do not run.`]
  if (kind === 'agent') return [false, 'stops its model call and its tools, and then ends.']
  const taken =
    actor && (kind === 'machine' ? eventsOfState(actor, definition.chart) : takenEvents(actor, definition))
  if (taken && cancelEvent && !taken.includes(cancelEvent))
    return [
      true,
      `gets ${cancelEvent}, but its present state names no such event. ${
        defersCancel ? 'While it is busy, it holds the cancellation. Otherwise it' : 'It'
      } may go on without a clean-up.`,
    ]
  return [false, `gets ${cancelEvent ?? 'its cancelEvent'}, and cleans up as its definition says.`]
}

function cleanUpOf(undoCount: number | undefined): string {
  if (undoCount === undefined)
    return 'cleans up only with the undo steps and finally blocks that it has reached, if any.'
  if (undoCount === 0) return 'has no undo step to run, so only a finally block or a child can clean up.'
  return `runs any finally blocks and ${undoCount} undo ${undoCount === 1 ? 'step' : 'steps'}, and then ends.`
}
