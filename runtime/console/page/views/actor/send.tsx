/** Which events an actor takes now, and the form that sends one. */
import { useId, useRef, useState } from 'preact/hooks'
import type { ChartState, DefinitionView } from '../../../../../actors/contract/definition.js'
import type { ActorView } from '../../../../../actors/contract/views.js'
import type { ActorEvent } from '../../../../../actors/model/command.js'
import { call, newId } from '../../api/client.js'
import { statePaths } from '../../chart/chart.js'
import { SchemaForm } from '../../form/schema-form.js'
import { Dialog, toast } from '../../ui/dialog.js'
import { addressText } from '../../ui/text.js'

/** A workflow keeps other events until it asks for them. */
export function takenEvents(actor: ActorView, definition: DefinitionView | undefined): readonly string[] {
  if (actor.status !== 'active' || definition === undefined) return []
  const { kind, chart, events } = definition
  if (kind === 'workflow') return actor.tags
  if (kind === 'store') return events.map(({ type }) => type)
  if (kind !== 'machine' || chart === undefined) return []
  const leaves = statePaths(actor.value)
  const takenIn = ({ path, transitions, children }: ChartState): string[] =>
    path === '' || leaves.some(leaf => `${leaf}.`.startsWith(`${path}.`))
      ? [...children.flatMap(takenIn), ...transitions.map(({ event }) => event)]
      : []
  return [...new Set(takenIn(chart))].filter(type => !/^$|^xstate\.|\*$/.test(type))
}

/** Sends an event. After a lost response, the same event is sent under the same id. @throws if the actor did not handle it */
export function useSend(address: string): (event: ActorEvent) => Promise<void> {
  const unanswered = useRef(new Map<string, string>()).current
  return async event => {
    const text = JSON.stringify(event)
    const id = unanswered.get(text) ?? newId()
    unanswered.set(text, id)
    const { handled } = await call('send', { address, id, event }).catch(error => {
      if (error.status !== 0 && error.status < 500) unanswered.delete(text)
      throw error
    })
    unanswered.delete(text)
    if (!handled)
      throw new Error(
        `the actor did not take ${event.type}: it is in another state now, or a guard has refused it`,
      )
  }
}

/** An event to fill in. Without a type, the form asks for one. */
export interface Draft {
  readonly type?: string
  readonly fields?: object
}

function hasRedacted(fields: unknown = {}): boolean {
  return JSON.stringify(fields).includes('"[redacted]"')
}

interface SendProps {
  readonly actor: ActorView
  readonly definition: DefinitionView | undefined
  readonly draft: Draft
  onClose(): void
}

export function SendDialog({ actor, definition, draft, onClose }: SendProps) {
  const [type, setType] = useState(draft.type ?? '')
  const send = useSend(actor.id)
  const list = useId()
  const events = definition?.events ?? []
  const submit = async (fields: unknown) => {
    if (fields !== undefined && (typeof fields !== 'object' || fields === null || Array.isArray(fields)))
      throw new Error('the fields of an event must be a JSON object, such as { "amount": 5 }')
    if (hasRedacted(draft.fields) && hasRedacted(fields))
      throw new Error('replace each [redacted] with its value, or that text would be sent in its place')
    await send({ ...fields, type })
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
            {events.map(one => (
              <option key={one.type} value={one.type} />
            ))}
          </datalist>
        </label>
      )}
      <SchemaForm
        schema={events.find(one => one.type === type)?.schema}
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
