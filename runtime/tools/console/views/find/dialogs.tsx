/** The dialog that starts a batch on the actors that were found. */
import { useSignal } from '@preact/signals'
import { useState } from 'preact/hooks'
import type { BatchOperation } from '#actors/model/command.ts'
import { newId } from '../../api/client.ts'
import { useLoaded, useQuery } from '../../api/queries.ts'
import { useRefusal } from '../../api/runtime.ts'
import { SchemaForm } from '../../form/schema-form.tsx'
import { Button } from '../../ui/controls.tsx'
import { ActionForm, Dialog, TextField } from '../../ui/dialog.tsx'
import { Labeled, Select, useTypeNames } from '../../ui/select.tsx'
import { Loaded, Notice } from '../../ui/states.tsx'
import { formatCount, plural } from '../../ui/text.tsx'
import { type ActorTarget, bulkRunner, KEEP_OPEN, readActors, Targets, useMayBatch } from '../bulk.tsx'
import { CancelEffect } from '../cancel-effect.tsx'
import { KINDS } from '../problems/kinds.ts'
import { type Harmless, RetryPreview, retryOperation } from '../problems/retry-preview.tsx'
import { UpgradeOfBatch } from '../upgrade-preview.tsx'
import type { Filter } from './search.ts'

const OPERATIONS = {
  retry: {
    label: 'Retry',
    effect: 'The next attempt of each failed activity starts now, and suspended actors try to continue.',
  },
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
    // The label is not 'Cancel', because that is the button that closes the dialog.
    label: 'Cancel actors',
    effect: 'Each is asked to end. This cannot be undone.',
  },
  terminate: {
    label: 'Terminate',
    effect:
      'Each ends at once with its activities and children, and runs no clean-up. This cannot be undone.',
  },
}

/** The operations that a failed actor takes, each with the sentence that describes its effect on such an actor. */
const ON_FAILED: Partial<Record<Operation, string>> = {
  retry: KINDS.failed.effect,
  terminate: 'Each is dismissed from Problems, and can no longer be retried.',
}

type Operation = keyof typeof OPERATIONS

function verbOf(operation: Operation): string {
  return operation === 'cancel' ? 'Cancel' : OPERATIONS[operation].label
}

interface BatchDialogProps {
  readonly filter: Filter
  /** The type of the first actor found. A batch is for one type, and this one is chosen at first. */
  readonly firstType: string
  onClose(): void
}

export function BatchDialog({ filter, firstType, onClose }: BatchDialogProps) {
  const isFailed = filter.status === 'error'
  const mayRetry = useRefusal('retry') === undefined
  const [operation, setOperation] = useState<Operation>(
    mayRetry && (filter.retrying || isFailed) ? 'retry' : 'send',
  )
  const [type, setType] = useState(firstType)
  const types = useTypeNames()
  // A batch works on active actors unless the search names another status. A retry is narrowed to retrying actors,
  // unless the search is for failed or quarantined ones.
  const query = {
    ...filter,
    type,
    status: filter.status ?? 'active',
    ...(operation === 'retry' && !isFailed && !filter.quarantined && { retrying: true }),
    // With `withChildren`, an actor also counts as retrying if one of its children is.
    ...((operation === 'retry' || filter.retrying) && { withChildren: true }),
  }
  const [dialogId] = useState(newId)
  const found = useLoaded([dialogId, query], signal => readActors(query, signal), {
    everyMs: false,
    isFixed: true,
  })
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
            verb={name as Operation}
            aria-pressed={name === operation}
            onClick={() => setOperation(name as Operation)}
          >
            {choice.label}
          </Button>
        ))}
      </div>
      <Loaded query={found}>
        {targets => <BatchForm key={`${operation} ${type}`} {...{ query, operation, targets, onClose }} />}
      </Loaded>
    </Dialog>
  )
}

interface BatchFormProps extends Pick<FormProps, 'onClose'> {
  readonly targets: readonly ActorTarget[]
  readonly query: Filter & { readonly type: string }
  readonly operation: Operation
}

function BatchForm({ query, operation, targets, onClose }: BatchFormProps) {
  const count = targets.length
  const mayBatch = useMayBatch()
  // The form keeps one runner, so that submitting it again after a lost response does not start a second batch.
  const [start] = useState(() => bulkRunner(targets, mayBatch, `Applied to ${plural(count, 'actor')}.`))
  const { type, status } = query
  const harmless: Harmless = useSignal()
  const rerun = useSignal(false)
  const onFailed = status === 'error' ? ON_FAILED[operation] : undefined
  const effect = onFailed ?? OPERATIONS[operation].effect
  // `kind` is the word for the actors that the operation needs, as in "3 retrying actors".
  const kind = onFailed ? 'failed' : operation === 'retry' && !query.quarantined ? 'retrying' : 'active'
  const run = async (chosen: BatchOperation, reason?: string) => {
    const what = 'send' in chosen ? `Send ${chosen.send.type} to` : verbOf(operation)
    let order = 'retry' in chosen ? retryOperation(harmless) : chosen
    if ('upgrade' in chosen && rerun.value) order = { upgrade: { rerun: true } }
    await start(`${what} ${plural(count, 'actor')} of ${type}`, { query, order }, reason)
    onClose()
  }
  // An actor that has ended takes no operation, except that a failed actor takes those in `ON_FAILED`.
  if (count === 0 || (status !== 'active' && !onFailed))
    return (
      <>
        <Notice tone="neutral">
          None of the actors found is {kind}. Change the search or the operation.
        </Notice>
        <div class="dialog-actions">
          <Button onClick={onClose}>Back</Button>
        </div>
      </>
    )
  return (
    <>
      <p>
        <strong>{plural(count, `${kind} actor`)}</strong> {count === 1 ? 'matches' : 'match'} now. {effect}{' '}
        {!mayBatch && KEEP_OPEN}
      </p>
      <Targets targets={targets} />
      {operation === 'retry' && onFailed && <RetryPreview actors={targets} harmless={harmless} />}
      {operation === 'cancel' && <CancelEffect type={type} version={query.version} />}
      {operation === 'upgrade' && <UpgradeOfBatch {...{ targets, rerun }} />}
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
