/** Retries or cancels the actors whose rows are selected, or sends them an event. Each gets a command of its own. */
import { useState } from 'preact/hooks'
import type { ListedView } from '#actors/contract/views.js'
import { typeOf } from '#actors/model/address.js'
import type { BatchOperation } from '#actors/model/command.js'
import { assertSame, type Commands, type Fate, useCommands } from '../../api/commands.js'
import { useQuery } from '../../api/queries.js'
import { Button } from '../../ui/controls.js'
import { Dialog, toast } from '../../ui/dialog.js'
import { addressText, formatCount, plural, Text } from '../../ui/text.js'
import { CancelEffect } from '../cancel-effect.js'
import { EventForm, ReasonForm } from './dialogs.js'

const isActive = ({ status }: ListedView) => status === 'active'

const OPERATIONS = {
  retry: {
    label: 'Retry',
    done: 'Retried',
    effect:
      'Failed activities start their next attempt now, suspended actors try to continue, and failed actors resume where they failed.',
    needs: 'retrying or failed',
    appliesTo: ({ retrying, quarantined, status }: ListedView) =>
      retrying === true || quarantined === true || status === 'error',
  },
  send: {
    label: 'Send event',
    done: 'Sent the event to',
    effect: 'Each gets the event once.',
    needs: 'active',
    appliesTo: isActive,
  },
  cancel: {
    label: 'Cancel',
    done: 'Canceled',
    effect: 'Each is asked to end. This cannot be undone.',
    needs: 'active',
    appliesTo: isActive,
  },
}

type Operation = keyof typeof OPERATIONS

export interface Selection {
  readonly actors: readonly ListedView[]
  set(actors: readonly ListedView[], isSelected: boolean): void
}

/** Keeps the selected actors. An actor stays selected when newer ones push it off the page, until `search` changes. */
export function useSelection(shown: readonly ListedView[], search: string): Selection {
  const [state, setState] = useState({ search, actors: [] as readonly ListedView[] })
  if (state.search !== search) setState({ search, actors: [] })
  return {
    actors: state.actors.map(
      actor => shown.find(({ id, startedAt }) => id === actor.id && startedAt === actor.startedAt) ?? actor,
    ),
    set: (changed, isSelected) =>
      setState(before => {
        const others = before.actors.filter(({ id }) => !changed.some(actor => actor.id === id))
        return { ...before, actors: isSelected ? [...others, ...changed] : others }
      }),
  }
}

export function SelectionBar({ selection }: { selection: Selection }) {
  const { actors } = selection
  const [operation, setOperation] = useState<Operation>()
  const commands = useCommands()
  const refusalOf = (name: Operation) => {
    const { appliesTo, needs } = OPERATIONS[name]
    const types = new Set(actors.filter(appliesTo).map(({ id }) => typeOf(id)))
    if (types.size === 0) return `No selected actor is ${needs}.`
    return name === 'send' && types.size > 1 ? 'Select actors of one type.' : undefined
  }
  return (
    <div class="card row find-selection">
      <strong role="status">{formatCount(actors.length)} selected</strong>
      {(['retry', 'send', 'cancel'] as const).map(name => (
        <Button
          key={name}
          verb={name}
          disabled={refusalOf(name) !== undefined}
          title={refusalOf(name)}
          onClick={() => setOperation(name)}
        >
          {OPERATIONS[name].label}
        </Button>
      ))}
      <Button variant="quiet" onClick={() => selection.set(actors, false)}>
        Select none
      </Button>
      {operation && (
        <SelectionDialog {...{ operation, selection, commands }} onClose={() => setOperation(undefined)} />
      )}
    </div>
  )
}

interface DialogProps {
  readonly operation: Operation
  readonly selection: Selection
  readonly commands: Commands
  onClose(): void
}

function SelectionDialog({ operation, selection, commands, onClose }: DialogProps) {
  const { label, done, effect, needs, appliesTo } = OPERATIONS[operation]
  // The targets stay as they were when the dialog opened, so that a second attempt repeats the same commands.
  const [targets] = useState(() => selection.actors.filter(appliesTo))
  const left = targets.filter(({ id }) => selection.actors.some(actor => actor.id === id))
  const others = selection.actors.length - left.length
  const run = async (chosen: BatchOperation, reason?: string) => {
    const failures: string[] = []
    const applied: ListedView[] = []
    let heldCount = 0
    await Promise.all(
      left.map(actor =>
        apply(commands, actor, chosen, reason || undefined).then(
          fate => {
            applied.push(actor)
            if (fate === 'held') heldCount++
          },
          error => failures.push(`${addressText(actor.id)}: ${error.message}`),
        ),
      ),
    )
    selection.set(applied, false)
    if (heldCount > 0) toast(`It is held for ${plural(heldCount, 'actor')}, and is applied later.`, 'info')
    if (failures.length > 0)
      throw new Error(
        [`${applied.length} of ${left.length} confirmed. These are left:`, ...failures].join('\n'),
      )
    toast(`${done} ${plural(targets.length, 'actor')}.`)
    onClose()
  }
  const form = { count: left.length, run, onClose }
  return (
    <Dialog title={`${label}: ${plural(left.length, 'actor')}`} onClose={onClose}>
      <p>
        {effect} {others > 0 && `Left out, since not ${needs}: ${plural(others, 'actor')}.`}
      </p>
      {operation === 'cancel' &&
        [...new Set(left.map(({ id }) => typeOf(id)))].map(type => <CancelEffect key={type} type={type} />)}
      <ul class="find-targets small" tabIndex={0} aria-label="Actors">
        {left.map(({ id, status }) => (
          <li key={id}>
            <Text>{addressText(id)}</Text> {status === 'error' && <ResumeNote address={id} />}
          </li>
        ))}
      </ul>
      {operation === 'send' ? (
        targets[0] && <EventForm type={typeOf(targets[0].id)} {...form} />
      ) : (
        <ReasonForm operation={operation} {...form} />
      )}
    </Dialog>
  )
}

function ResumeNote({ address }: { address: string }) {
  const {
    resumes,
    reason,
    published = [],
  } = useQuery('previewRetry', { address }, { everyMs: 30_000 }).data ?? {}
  if (resumes === false) return <Text>{`cannot be resumed: ${reason}`}</Text>
  return published.length === 0 ? null : (
    <Text>{`has published ${published.join(', ')} since it failed`}</Text>
  )
}

async function apply(
  commands: Commands,
  { id: address, status, at, quarantined }: ListedView,
  operation: BatchOperation,
  reason: string | undefined,
): Promise<Fate> {
  await assertSame({ id: address, at })
  if ('send' in operation) return commands.send(address, operation.send)
  if ('cancel' in operation) return commands.cancel(address, operation.cancel)
  const { begun } = await commands.call('retry', { address, reason, resume: status === 'error' || undefined })
  if (quarantined && begun === 0) throw new Error('it is not suspended: release it if it is quarantined')
  return 'applied'
}
