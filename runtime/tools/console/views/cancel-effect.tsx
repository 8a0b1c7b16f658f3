/** Says whether a cancellation lets an actor, or the actors of a type, clean up. */
import type { DefinitionView } from '../../../../actors/contract/definition.js'
import type { ActorView } from '../../../../actors/contract/views.js'
import { useQuery } from '../api/queries.js'
import { Loaded, Notice } from '../ui/states.js'
import { Text } from '../ui/text.js'
import { takenEvents } from './actor/send.js'

export function CancelEffect({
  type,
  version,
  actor,
}: {
  type: string
  version?: string
  actor?: ActorView
}) {
  return (
    <Loaded query={useQuery('definition', { type, version, ofActor: actor?.id }, { everyMs: false })}>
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
  const { kind, cleansUp, cancelEvent } = definition
  if (cleansUp === undefined) return [true, 'may end without a clean-up: this runtime cannot tell.']
  if (!cleansUp)
    return [
      true,
      'will not clean up: its definition has no cancelEvent, so it ends at once. If it has an event that refunds or releases, send that instead.',
    ]
  if (kind === 'workflow')
    return [
      false,
      'runs the undo steps and finally blocks that it has reached, and then ends. Its catch blocks do not run.',
    ]
  if (kind === 'agent') return [false, 'stops its model call and its tools, and then ends.']
  if (actor && cancelEvent && !takenEvents(actor, definition).includes(cancelEvent))
    return [
      true,
      `gets ${cancelEvent}, but its present state names no such event. It may go on without a clean-up.`,
    ]
  return [false, `gets ${cancelEvent ?? 'its cancelEvent'}, and cleans up as its definition says.`]
}
