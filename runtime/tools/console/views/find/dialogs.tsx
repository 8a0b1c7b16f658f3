/** The dialog that starts a batch on the actors that were found. */
import { useState } from 'preact/hooks'
import type { BatchOperation } from '../../../../../actors/model/command.js'
import { useQuery } from '../../api/queries.js'
import { batchStarter } from '../../batches/batches.js'
import { SchemaForm } from '../../form/schema-form.js'
import { Button } from '../../ui/controls.js'
import { ActionForm, Dialog, TextField } from '../../ui/dialog.js'
import { Labeled, Select, useTypeNames } from '../../ui/select.js'
import { Loaded, Notice } from '../../ui/states.js'
import { formatCount, plural } from '../../ui/text.js'
import { UpgradeOfBatch } from '../upgrade-preview.js'
import type { Filter } from './search.js'

const OPERATIONS = {
  retry: { label: 'Retry', effect: 'The next attempt of each failed activity starts now.' },
  send: {
    label: 'Send an event',
    effect: 'Each gets the event once. Those whose state does not handle it count as failed.',
  },
  upgrade: {
    label: 'Upgrade',
    effect:
      "Each moves to the newest version: by that version's migrate function, or a workflow without one by a replay of its steps.",
  },
  cancel: {
    // Not 'Cancel', which is the button that closes the dialog.
    label: 'Cancel actors',
    effect: 'Each runs its clean-up, such as its finally blocks, and then ends. This cannot be undone.',
  },
  terminate: {
    label: 'Terminate',
    effect:
      'Each ends at once with its activities and children, and runs no clean-up. This cannot be undone.',
  },
}

type Operation = keyof typeof OPERATIONS

function verbOf(operation: Operation): string {
  return operation === 'cancel' ? 'Cancel' : OPERATIONS[operation].label
}

interface BatchDialogProps {
  readonly filter: Filter
  /** A batch is for one type. This is that of the first actor found. */
  readonly firstType: string
  onClose(): void
}

export function BatchDialog({ filter, firstType, onClose }: BatchDialogProps) {
  const [operation, setOperation] = useState<Operation>(filter.retrying ? 'retry' : 'send')
  const [type, setType] = useState(firstType)
  const types = useTypeNames()
  const query = {
    ...filter,
    type,
    status: filter.status ?? 'active',
    ...(operation === 'retry' && { retrying: true }),
    ...((operation === 'retry' || filter.retrying) && { withChildren: true }),
  }
  return (
    <Dialog title="Run a batch" onClose={onClose}>
      {filter.type === undefined && types.length > 1 && (
        <Labeled label="Type">
          <Select label="Type" options={types} value={type} onChange={chosen => setType(chosen!)} />
        </Labeled>
      )}
      <div class="row find-filters">
        {Object.entries(OPERATIONS).map(([name, choice]) => (
          <Button
            key={name}
            aria-pressed={name === operation}
            onClick={() => setOperation(name as Operation)}
          >
            {choice.label}
          </Button>
        ))}
      </div>
      <Loaded query={useQuery('count', query, { everyMs: 10_000 })}>
        {count => <BatchForm key={`${operation} ${type}`} {...{ query, operation, count, onClose }} />}
      </Loaded>
    </Dialog>
  )
}

interface BatchFormProps extends Omit<FormProps, 'run'> {
  readonly query: Filter & { readonly type: string }
  readonly operation: Operation
}

function BatchForm({ query, operation, count, onClose }: BatchFormProps) {
  const [start] = useState(batchStarter)
  const { type, status } = query
  const { effect } = OPERATIONS[operation]
  const kind = operation === 'retry' ? 'retrying' : 'active'
  const run = async (chosen: BatchOperation, reason?: string) => {
    const what = 'send' in chosen ? `Send ${chosen.send.type} to` : verbOf(operation)
    await start(`${what} ${plural(count, 'actor')} of ${type}`, count, { query, order: chosen }, reason)
    onClose()
  }
  if (count === 0 || status !== 'active')
    return (
      <>
        <Notice tone="neutral">
          None of the actors found is {kind}. Change the search or the operation.
          {status === 'error' && ' Failed actors can be retried in Problems.'}
        </Notice>
        <div class="dialog-actions">
          <Button onClick={onClose}>Back</Button>
        </div>
      </>
    )
  return (
    <>
      <p>
        <strong>{plural(count, `${kind} actor`)}</strong> {count === 1 ? 'matches' : 'match'} now. {effect}
      </p>
      <p class="muted small">Each is checked against the search again when its turn comes.</p>
      {operation === 'upgrade' && <UpgradeOfBatch {...{ query, count }} />}
      {operation === 'send' ? (
        <EventForm {...{ type, count, run, onClose }} />
      ) : (
        <ReasonForm {...{ operation, count, run, onClose }} />
      )}
    </>
  )
}

interface FormProps {
  readonly count: number
  run(operation: BatchOperation, reason?: string): Promise<void>
  onClose(): void
}

export function ReasonForm({
  operation,
  count,
  run,
  onClose,
}: FormProps & { operation: Exclude<Operation, 'send'> }) {
  const [reason, setReason] = useState('')
  const isFinal = operation === 'terminate' || operation === 'cancel'
  const operations = {
    cancel: { cancel: reason },
    terminate: { terminate: reason },
    retry: { retry: true },
    upgrade: { upgrade: true },
  } as const
  return (
    <ActionForm
      action={`${verbOf(operation)} ${formatCount(count)}`}
      isDangerous={isFinal}
      run={() => run(operations[operation], reason.trim())}
      onClose={onClose}
    >
      <TextField label="Reason" isRequired={isFinal} value={reason} onInput={setReason} />
    </ActionForm>
  )
}

export function EventForm({ type, count, run, onClose }: FormProps & { type: string }) {
  const [chosen, setChosen] = useState<string>()
  return (
    <Loaded query={useQuery('definition', { type }, { everyMs: false })}>
      {({ events }) => {
        const name = chosen ?? events[0]?.type ?? ''
        const send = (fields: unknown) => run({ send: { ...Object(fields), type: name } })
        return (
          <>
            {events.length === 0 ? (
              <label class="field">
                Event
                <input value={name} onInput={event => setChosen(event.currentTarget.value)} />
              </label>
            ) : (
              <Labeled label="Event">
                <Select
                  label="Event"
                  options={events.map(event => event.type)}
                  value={name}
                  onChange={setChosen}
                />
              </Labeled>
            )}
            <SchemaForm
              schema={events.find(event => event.type === name)?.schema}
              submitLabel={`Send to ${formatCount(count)}`}
              onSubmit={send}
              onCancel={onClose}
            />
          </>
        )
      }}
    </Loaded>
  )
}
