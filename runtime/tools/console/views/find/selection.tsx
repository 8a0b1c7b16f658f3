/** Retries or cancels the actors whose rows are selected, or sends them an event. Each gets a command of its own. */
import { useState } from 'preact/hooks'
import type { ListedView } from '#actors/contract/views.ts'
import { typeOf } from '#actors/model/address.ts'
import type { BatchOperation } from '#actors/model/command.ts'
import { useQuery } from '../../api/queries.ts'
import { Button } from '../../ui/controls.tsx'
import { Dialog } from '../../ui/dialog.tsx'
import { formatCount, plural, Text } from '../../ui/text.tsx'
import { applyOperation, oneByOne, Targets, targetOf } from '../bulk.tsx'
import { CancelEffect } from '../cancel-effect.tsx'
import { EventForm, ReasonForm } from './dialogs.tsx'

const isActive = ({ status }: ListedView) => status === 'active'

const OPERATIONS = {
  retry: {
    label: 'Retry',
    done: 'Retried',
    effect:
      'Failed activities start their next attempt now, suspended actors try to continue, and failed actors resume where they failed.',
    needs: 'retrying, suspended or failed',
    appliesTo: ({ retrying, suspended, status }: ListedView) =>
      retrying === true || suspended === true || status === 'error',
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
      {operation && <SelectionDialog {...{ operation, selection }} onClose={() => setOperation(undefined)} />}
    </div>
  )
}

interface DialogProps {
  readonly operation: Operation
  readonly selection: Selection
  onClose(): void
}

function SelectionDialog({ operation, selection, onClose }: DialogProps) {
  const { label, done, effect, needs, appliesTo } = OPERATIONS[operation]
  const [{ actors, targets, applyEach }] = useState(() => {
    const targets = selection.actors.filter(appliesTo).map(targetOf)
    const applyEach = oneByOne(targets, `${done} ${plural(targets.length, 'actor')}.`)
    return { actors: selection.actors, targets, applyEach }
  })
  const run = async (chosen: BatchOperation, reason?: string) => {
    const confirmed = new Set<string>()
    try {
      await applyEach(async target => {
        const outcome = await applyOperation(target, chosen, reason || undefined)
        confirmed.add(target.address)
        return outcome
      })
    } finally {
      // Only those that are left stay selected, so that the next dialog does not send an event to the others again.
      selection.set(
        actors.filter(({ id }) => confirmed.has(id)),
        false,
      )
    }
    onClose()
  }
  const form = { count: targets.length, run, onClose }
  const others = actors.length - targets.length
  const types = [...new Set(targets.map(({ address }) => typeOf(address)))]
  return (
    <Dialog title={`${label}: ${plural(targets.length, 'actor')}`} onClose={onClose}>
      <p>
        {effect} {others > 0 && `Left out, since not ${needs}: ${plural(others, 'actor')}.`}
      </p>
      {operation === 'cancel' && types.map(type => <CancelEffect key={type} type={type} />)}
      <Targets
        targets={targets}
        noteOn={({ address, isFailed }) => isFailed && <ResumeNote address={address} />}
      />
      {operation === 'send' ? (
        <EventForm type={types[0]!} {...form} />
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
