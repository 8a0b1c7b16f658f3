/** Which events an actor takes now, and the form that sends one. */
import { useId, useState } from 'preact/hooks'
import type { ChartState, DefinitionView } from '#actors/contract/definition.ts'
import type { ActorView } from '#actors/contract/views.ts'
import { sendEvent } from '../../api/commands.ts'
import { statePaths } from '../../chart/chart.tsx'
import { SchemaForm } from '../../form/schema-form.tsx'
import { Dialog, toast } from '../../ui/dialog.tsx'
import { addressText } from '../../ui/text.tsx'
import { useDecision } from '../decision.tsx'

/**
 * Returns the types of the events that the actor accepts now. For a workflow these are the events that it is waiting
 * for, and it keeps any others until it asks for them.
 */
export function takenEvents(actor: ActorView, definition: DefinitionView | undefined): readonly string[] {
  if (actor.status !== 'active' || definition === undefined) return []
  const { kind, chart, events } = definition
  if (kind === 'workflow') return actor.tags
  if (kind === 'store') return events.map(({ type }) => type)
  if (kind !== 'machine') return []
  return eventsOfState(actor, chart).filter(type => events.some(sendable => sendable.type === type))
}

/** The event types of the transitions of a machine's present state, also those that cannot be sent. */
export function eventsOfState(actor: ActorView, chart: ChartState | undefined): readonly string[] {
  const leaves = statePaths(actor.value)
  // A state is active if it is the root, whose path is empty, or an active leaf, or an ancestor of such a leaf.
  const takenIn = ({ path, transitions, children }: ChartState): string[] =>
    path === '' || leaves.some(leaf => `${leaf}.`.startsWith(`${path}.`))
      ? [...children.flatMap(takenIn), ...transitions.map(({ event }) => event)]
      : []
  return chart === undefined ? [] : [...new Set(takenIn(chart))]
}

/** An event to fill in. Without a type, the form asks for one. */
export interface Draft {
  readonly type?: string
  readonly fields?: object
}

interface SendProps {
  readonly actor: ActorView
  readonly definition: DefinitionView | undefined
  readonly draft: Draft
  onClose(): void
}

export function SendDialog({ actor, definition, draft, onClose }: SendProps) {
  const [type, setType] = useState(draft.type ?? '')
  const { apply, Override } = useDecision(actor)
  const list = useId()
  const events = definition?.events ?? []
  const submit = async (fields: unknown) => {
    if (fields !== undefined && (typeof fields !== 'object' || fields === null || Array.isArray(fields)))
      throw new Error('the fields of an event must be a JSON object, such as { "amount": 5 }')
    if (await apply(target => sendEvent({ ...target, event: { ...fields, type } })))
      toast(`${type} was sent.`)
    onClose()
  }
  return (
    <Dialog title={`Send ${draft.type ?? 'an event'} to ${addressText(actor.id)}`} onClose={onClose}>
      {draft.type === undefined && (
        <label class="field">
          Type
          <input list={list} value={type} onInput={event => setType(event.currentTarget.value.trim())} />
          <datalist id={list}>
            {events.map(event => (
              <option key={event.type} value={event.type} />
            ))}
          </datalist>
        </label>
      )}
      <Override />
      <SchemaForm
        schema={events.find(event => event.type === type)?.schema}
        initial={draft.fields}
        submitLabel="Send"
        onSubmit={fields =>
          type === '' ? Promise.reject(new Error('enter the type of the event')) : submit(fields)
        }
        onCancel={onClose}
      />
    </Dialog>
  )
}
