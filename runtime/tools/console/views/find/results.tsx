/** The table of found actors, with why each waits, and the error of each that is retrying or has failed. */

import type { ComponentChildren } from 'preact'
import type { ListedView } from '#actors/contract/views.ts'
import { isStuck, type WhyView } from '#actors/contract/waits.ts'
import { isBuiltIn, typeOf } from '#actors/model/address.ts'
import { useQuery } from '../../api/queries.ts'
import { Badge, StatusBadge } from '../../ui/controls.tsx'
import { ActorLink, Ago, formatDuration, now, stateText, Text } from '../../ui/text.tsx'
import { valueText } from '../../ui/values.tsx'
import { type Column, Table } from '../../ui/view.tsx'
import { useWhyEach, whyText } from '../why.tsx'
import type { Selection } from './selection.tsx'

/** At most this many rows show their error, because each error takes a request. */
const ERRORS_MAX = 12
const ATTRIBUTE_COLUMNS_MAX = 4

export function Results({ actors, selection }: { actors: readonly ListedView[]; selection?: Selection }) {
  const isOneType = new Set(actors.map(({ id }) => typeOf(id))).size === 1
  const failing = actors.filter(actor => actor.retrying || actor.status === 'error').slice(0, ERRORS_MAX)
  const names = [...new Set(actors.flatMap(({ attributes = {} }) => Object.keys(attributes)))]
  const whys = useWhyEach(actors)
  // Each attribute gets a column if the actors are of one type and have few attributes. Otherwise they share one
  // column.
  const hasColumns = isOneType && names.length <= ATTRIBUTE_COLUMNS_MAX
  const hasVersions = new Set(actors.map(({ version }) => version)).size > 1
  const columns: (Column<ListedView> | false)[] = [
    {
      title: 'Actor',
      heading: (
        <Selectable label="Select all on this page" {...{ actors, selection }}>
          Actor
        </Selectable>
      ),
      cell: actor => (
        <Selectable label={`Select ${actor.id}`} actors={[actor]} selection={selection}>
          <ActorLink address={actor.id} />
        </Selectable>
      ),
    },
    { title: 'Status', cell: actor => <Status actor={actor} why={whys.get(actor.id)} /> },
    {
      title: 'State',
      cell: actor => (
        <div class="find-state">
          {/* The state of an ended workflow only repeats its status. */}
          {actor.value !== actor.status && <Text>{stateText(actor.value)}</Text>}
          {actor.status === 'active' && <Why why={whys.get(actor.id)} />}
          {failing.includes(actor) && <Reason address={actor.id} why={whys.get(actor.id)} />}
        </div>
      ),
    },
    ...(hasColumns ? names.map(name => attributeColumn(name, actors)) : []),
    !hasColumns &&
      names.length > 0 && { title: 'Attributes', isMinor: true, cell: actor => <Attributes actor={actor} /> },
    isOneType &&
      hasVersions && { title: 'Version', isMinor: true, cell: ({ version }) => <Text>{version}</Text> },
    {
      title: 'In state',
      isMinor: true,
      isNumber: true,
      cell: ({ status, enteredAt }) =>
        status === 'active' && enteredAt !== undefined && <Since at={enteredAt} />,
    },
    {
      title: 'Started',
      isMinor: true,
      isNumber: true,
      cell: ({ startedAt }) => startedAt !== undefined && <Ago at={startedAt} />,
    },
  ]
  return (
    <div class="find-results">
      <Table
        label="Actors"
        columns={columns.filter(column => column !== false)}
        rows={actors}
        rowKey={({ id }) => id}
      />
    </div>
  )
}

interface SelectableProps {
  readonly label: string
  readonly actors: readonly ListedView[]
  readonly selection: Selection | undefined
  readonly children: ComponentChildren
}

/**
 * Shows a checkbox that selects the actors, followed by `children`. Schedules and batches have buttons of their own, so
 * they cannot be selected.
 */
function Selectable({ label, actors, selection, children }: SelectableProps) {
  const own = actors.filter(({ id }) => !isBuiltIn(id))
  const count = own.filter(({ id }) => selection?.actors.some(actor => actor.id === id)).length
  return (
    <div class="find-selectable">
      {selection && (
        <input
          type="checkbox"
          aria-label={label}
          disabled={own.length === 0}
          checked={count > 0 && count === own.length}
          indeterminate={count > 0 && count < own.length}
          onChange={event => selection.set(own, event.currentTarget.checked)}
        />
      )}
      {children}
    </div>
  )
}

function Since({ at }: { at: number }) {
  return <>{formatDuration(Math.max(1_000, now.value - at), 1)}</>
}

function Status({
  actor: { status, retrying, quarantined, suspended },
  why,
}: {
  actor: ListedView
  why: WhyView | undefined
}) {
  if (suspended) return <Badge tone="danger">Suspended</Badge>
  if (quarantined) return <Badge tone="warning">Quarantined</Badge>
  if (retrying || why?.kind === 'retry') return <Badge tone="warning">Retrying</Badge>
  return why !== undefined && isStuck(why.kind) ? (
    <Badge tone="warning">Blocked</Badge>
  ) : (
    <StatusBadge status={status} />
  )
}

function Why({ why }: { why: WhyView | undefined }) {
  return <span class="find-why small muted">{why && <Text>{whyText(why)}</Text>}</span>
}

/** Shows the error of a retrying or failed actor, unless the sentence on why it waits already contains that error. */
function Reason({ address, why }: { address: string; why: WhyView | undefined }) {
  const { data } = useQuery('get', { address }, { everyMs: 10_000 })
  const { name, message } = Object(data?.pending?.find(work => work.error)?.error ?? data?.error)
  const text = message === undefined ? '' : `${name}: ${message}`
  return (
    <span class="find-reason small muted">
      <Text>{why?.sentence.includes(text) ? '' : text}</Text>
    </span>
  )
}

function attributeColumn(name: string, actors: readonly ListedView[]): Column<ListedView> {
  return {
    title: name,
    isMinor: true,
    isNumber: actors.some(({ attributes }) => typeof attributes?.[name] === 'number'),
    cell: ({ attributes }) => <Text>{attributeText(attributes?.[name] ?? '')}</Text>,
  }
}

function Attributes({ actor: { attributes = {} } }: { actor: ListedView }) {
  return (
    <div class="find-attributes">
      {Object.entries(attributes).map(([name, value]) => (
        <span key={name}>
          <span class="muted">
            <Text>{name}</Text>
          </span>{' '}
          <Text>{attributeText(value)}</Text>
        </span>
      ))}
    </div>
  )
}

function attributeText(value: unknown): string {
  if (Array.isArray(value)) return value.map(attributeText).join(', ')
  return typeof value === 'string' ? value : valueText(value)
}
