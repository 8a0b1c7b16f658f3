/** A form for a value with a JSON Schema, or without one. It checks the value first, and shows each message at its field. */
import './schema-form.css'
import type { ComponentChildren } from 'preact'
import { useId, useMemo, useState } from 'preact/hooks'
import type { JsonSchema } from '#actors/contract/definition.ts'
import { visible } from '#runtime/core/util/visible-text.ts'
import { useLoaded } from '../api/queries.ts'
import { Button } from '../ui/controls.tsx'
import { useFormAction } from '../ui/dialog.tsx'
import { isUtc } from '../ui/preferences.ts'
import { ActionError } from '../ui/states.tsx'
import { Text, wallTime } from '../ui/text.tsx'
import { hasRedacted } from '../ui/values.tsx'
import { canHold, exampleOf, type Field, formOf, read, type Texts, textsOf, unescaped } from './fields.ts'
import { hasZone } from './parse.ts'

const loadSchemaErrors = async () => (await import('./schema-errors.ts')).schemaErrors

interface SchemaFormProps {
  readonly schema: JsonSchema | undefined
  readonly initial?: unknown
  readonly submitLabel: string
  /**
   * Gets the form's value, which is undefined for an empty form without a schema. If it rejects, the form shows the
   * error.
   */
  onSubmit(value: unknown): Promise<unknown>
  readonly onCancel?: (() => void) | undefined
  /** Further fields, shown first. */
  readonly children?: ComponentChildren
}

interface Editor {
  readonly schema: JsonSchema | undefined
  readonly texts: Texts
  readonly problems: ReadonlyMap<string, string>
  set(id: string, text: string): void
}

export function SchemaForm(props: SchemaFormProps) {
  // The schema is unescaped because a response has `$$ref` in place of `$ref`. The key gives each schema a new form,
  // because the entered texts fit only the fields of one schema.
  return (
    <Form
      key={JSON.stringify(props.schema)}
      {...props}
      schema={unescaped(props.schema) as JsonSchema | undefined}
    />
  )
}

function Form({ schema, initial, submitLabel, onSubmit, onCancel, children }: SchemaFormProps) {
  const forms = useMemo(() => ({ fields: formOf(schema, false), json: formOf(schema, true) }), [])
  const [{ form, texts }, setDraft] = useState(() => {
    const first = canHold(forms.fields, initial) ? forms.fields : forms.json
    return { form: first, texts: textsOf(first, initial) }
  })
  // Problems are shown only once `isChecked` is set, by the first attempt to submit or by a refused switch of editors.
  const [isChecked, setIsChecked] = useState(false)
  const action = useFormAction(async (given: unknown) => {
    // The form may be filled from a response in which the server has hidden some values as `[redacted]`.
    if (hasRedacted(initial) && hasRedacted(given))
      throw new Error('replace each [redacted] with its value, or that text would be sent in its place')
    await onSubmit(given)
  })
  const { data: schemaErrors } = useLoaded(['schemaErrors'], loadSchemaErrors, { everyMs: false })
  // Until the validator is loaded, only the runtime checks the value against its schema.
  const { value, problems, isMalformed } = read(form, texts, given => schemaErrors?.(schema, given) ?? [])
  const editor: Editor = {
    schema,
    texts,
    problems: isChecked ? problems : new Map(),
    set: (id, text) => setDraft(draft => ({ form, texts: { ...draft.texts, [id]: text } })),
  }
  const submit = (event: SubmitEvent) => {
    event.preventDefault()
    const element = event.currentTarget as HTMLFormElement
    setIsChecked(true)
    if (problems.size > 0)
      requestAnimationFrame(() => element.querySelector<HTMLElement>('[aria-invalid]')?.focus())
    else void action.run(value)
  }
  const other = form === forms.json ? forms.fields : forms.json
  // A text that cannot be parsed would be lost in the other editor, so its problem is shown instead of switching.
  const toggle = () =>
    isMalformed ? setIsChecked(true) : setDraft({ form: other, texts: textsOf(other, value) })
  return (
    <form class="stack schema-form" onSubmit={submit}>
      {children}
      <Input field={form} editor={editor} />
      <ActionError error={action.error} />
      <div class="row schema-form-buttons">
        {forms.fields.kind !== 'json' && (
          <Button variant="quiet" isSmall onClick={toggle}>
            {other === forms.json ? 'Edit as JSON' : 'Edit as fields'}
          </Button>
        )}
        {onCancel && <Button onClick={onCancel}>Cancel</Button>}
        <Button type="submit" variant="primary" isPending={action.isPending}>
          {submitLabel}
        </Button>
      </div>
    </form>
  )
}

function hintOf({ kind, schema: { description } }: Field, text = ''): string | undefined {
  const hints = [
    typeof description === 'string' && description,
    (kind === 'date' || kind === 'time') &&
      `Time zone: ${isUtc.value ? 'UTC' : Intl.DateTimeFormat().resolvedOptions().timeZone}`,
    kind === 'json' &&
      /"\$\w+"\s*:/.test(text) &&
      'A key with $ names a type, as in {"$date": "…"}. Write $$ for a key of your own.',
  ]
  return hints.filter(Boolean).join(' · ') || undefined
}

function Input({ field, editor }: { field: Field; editor: Editor }) {
  const id = useId()
  const { kind, name, schema, isRequired, isNullable, fields } = field
  const problem = editor.problems.get(field.id)
  const isRoot = field.id === '#'
  const title = (
    <>
      <Text>{isRoot && kind === 'json' ? 'JSON' : String(schema.title ?? name)}</Text>
      {(!isRequired || isNullable) && <span class="muted small"> optional</span>}
    </>
  )
  const hint = problem ?? hintOf(field, editor.texts[field.id])
  const note = hint !== undefined && (
    <span id={`${id}-note`} class={problem === undefined ? 'muted small' : 'schema-form-problem small'}>
      <Text>{hint}</Text>
    </span>
  )
  if (kind === 'object') {
    const inputs = fields.map(field => <Input key={field.id} field={field} editor={editor} />)
    if (isRoot) return <>{[note, ...inputs]}</>
    return (
      <fieldset class="stack">
        <legend>{title}</legend>
        {note}
        {inputs}
      </fieldset>
    )
  }
  return (
    <div class="field">
      <label for={id}>{title}</label>
      <Control field={field} editor={editor} id={id} hasNote={hint !== undefined} />
      {note}
    </div>
  )
}

function Control({
  field,
  editor,
  id,
  hasNote,
}: {
  field: Field
  editor: Editor
  id: string
  hasNote: boolean
}) {
  const { kind, schema, choices } = field
  const shared = {
    id,
    value: editor.texts[field.id] ?? '',
    'aria-invalid': editor.problems.has(field.id) || undefined,
    'aria-describedby': hasNote ? `${id}-note` : undefined,
    onInput: (event: Event) => editor.set(field.id, (event.currentTarget as HTMLInputElement).value),
  }
  const textOf = (value: unknown) => visible(typeof value === 'string' ? value : JSON.stringify(value))
  const preset = schema.default === undefined ? undefined : `Default: ${textOf(schema.default)}`
  if (kind === 'choice')
    return (
      <select {...shared}>
        <option value="">{preset ?? (field.isRequired ? 'Choose…' : 'Not set')}</option>
        {choices.map(choice => (
          <option key={JSON.stringify(choice)} value={JSON.stringify(choice)}>
            {textOf(choice)}
          </option>
        ))}
      </select>
    )
  if (kind === 'json') {
    const example =
      schema.type === undefined && schema.anyOf === undefined
        ? { name: 'value' }
        : exampleOf(schema, editor.schema)
    const rows = Math.min(16, Math.max(3, shared.value.split('\n').length))
    return (
      <textarea
        {...shared}
        class="mono"
        rows={rows}
        spellcheck={false}
        placeholder={preset ?? textOf(example)}
      />
    )
  }
  if (kind === 'day') return <input {...shared} type="date" />
  if (kind === 'date' || kind === 'time') {
    // An initial value has a time zone, which this input cannot show, so it is converted to the zone that the user has
    // chosen. Milliseconds that are zero are then dropped, and so are the seconds if they are zero too.
    const shown = hasZone(shared.value) ? wallTime(Date.parse(shared.value)) : shared.value
    return <input {...shared} type="datetime-local" step="any" value={shown.replace(/(:00)?\.000$/, '')} />
  }
  return <input {...shared} autocomplete="off" spellcheck={false} placeholder={preset ?? schema.format} />
}
