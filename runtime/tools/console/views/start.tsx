/** The dialogs that start an actor: of any type, or with the input of another. */
import { useState } from 'preact/hooks'
import type { ActorView } from '#actors/contract/views.ts'
import { addressOf, isBuiltIn, parentOf, typeOf } from '#actors/model/address.ts'
import { command } from '../api/commands.ts'
import { useStartOf } from '../api/first-command.ts'
import { useQuery } from '../api/queries.ts'
import { SchemaForm } from '../form/schema-form.tsx'
import { href, navigate } from '../links.ts'
import { Button } from '../ui/controls.tsx'
import { Dialog } from '../ui/dialog.tsx'
import { Labeled, Select, useTypeNames } from '../ui/select.tsx'
import { Loaded } from '../ui/states.tsx'
import { addressText, Text } from '../ui/text.tsx'

export function StartDialog({ type: given, onClose }: { type: string | undefined; onClose(): void }) {
  const types = useTypeNames()
  const [chosen, setType] = useState(given)
  const type = chosen ?? types[0] ?? ''
  return (
    <Dialog title="Start an actor" onClose={onClose}>
      <Labeled label="Type">
        <Select label="Type" options={types} value={type} onChange={setType} />
      </Labeled>
      <StartForm type={type} onClose={onClose} />
    </Dialog>
  )
}

export function StartLike({ actor }: { actor: ActorView }) {
  const [isOpen, setOpen] = useState(false)
  if (isBuiltIn(actor.id) || parentOf(actor.id) !== undefined) return null
  return (
    <>
      <Button verb="start" icon="plus" onClick={() => setOpen(true)}>
        Start one like this
      </Button>
      {isOpen && <StartLikeDialog actor={actor} onClose={() => setOpen(false)} />}
    </>
  )
}

function StartLikeDialog({ actor, onClose }: { actor: ActorView; onClose(): void }) {
  const address = actor.id
  const type = typeOf(address)
  const definition = useQuery(
    'definition',
    { type, ofActor: address, withConverted: true },
    { everyMs: false },
  )
  return (
    <Dialog title={`Start one like ${addressText(address)}`} onClose={onClose}>
      <Loaded query={useStartOf(actor)}>
        {start => (
          <Loaded query={definition}>
            {({ convertedInput }) => {
              const { initial, note } = reusable(start, convertedInput)
              return (
                <>
                  {note && (
                    <p>
                      <Text>{note}</Text>
                    </p>
                  )}
                  <StartForm type={type} initial={initial} onClose={onClose} />
                </>
              )
            }}
          </Loaded>
        )}
      </Loaded>
    </Dialog>
  )
}

/**
 * Returns what of an actor's stored input can fill the form. The history has the input as the schema returned it, so
 * converted fields are left out: the schema would convert them a second time.
 * @param converted the names of the converted fields, where '' stands for the whole input. If the runtime cannot tell,
 * the whole input counts as converted.
 */
function reusable(
  start: { readonly input: unknown } | undefined,
  converted: readonly string[] = [''],
): { readonly initial?: unknown; readonly note?: string } {
  if (start === undefined) return { note: 'Its history has no input, so the form is empty.' }
  if (converted.length === 0) return { initial: start.input }
  if (converted.includes(''))
    return { note: 'Its history has the input only as the schema returned it, so the form is empty.' }
  // The history's JSON writes a field such as `$id` as `$$id`, while `converted` has the field's real name.
  const kept = Object.entries(Object(start.input)).filter(
    ([field]) => !converted.includes(field.replace(/^\$\$/, '$')),
  )
  return {
    initial: Object.fromEntries(kept),
    note: `Enter again, since the history has only what the schema made of it: ${converted.join(', ')}.`,
  }
}

function StartForm({ type, initial, onClose }: { type: string; initial?: unknown; onClose(): void }) {
  const [key, setKey] = useState('')
  const definition = useQuery('definition', { type }, { everyMs: false, enabled: type !== '' })
  const start = async (input: unknown) => {
    const address = addressOf(type, key)
    const { created } = await command('start', { address, input }).catch(error =>
      error.code === 'AlreadyExists' ? { created: false } : Promise.reject(error),
    )
    if (!created) throw new Error(`An actor with the key '${key}' exists already. Choose another key.`)
    navigate(href.actor(address))
  }
  return (
    <Loaded query={definition}>
      {({ input }) => (
        <SchemaForm schema={input} initial={initial} submitLabel="Start" onSubmit={start} onCancel={onClose}>
          <label class="field">
            Key
            <input required value={key} onInput={event => setKey(event.currentTarget.value)} />
          </label>
        </SchemaForm>
      )}
    </Loaded>
  )
}
