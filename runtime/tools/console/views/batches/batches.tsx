/** The views of all batches and of one: what it does to which actors, and how far it is. */
import type { ActorView, ListedView } from '#actors/contract/views.ts'
import { idOf } from '#actors/model/address.ts'
import type { BatchInput } from '#runtime/features/batches/batch-workflow.ts'
import { command } from '../../api/commands.ts'
import { useStartOf } from '../../api/first-command.ts'
import { useQuery } from '../../api/queries.ts'
import { BATCH_TYPE, StopBatch } from '../../batches/batches.tsx'
import { useBatch } from '../../batches/outcomes.ts'
import { href, parameters } from '../../links.ts'
import { Badge, Button, StatusBadge } from '../../ui/controls.tsx'
import { confirm } from '../../ui/dialog.tsx'
import { Figures } from '../../ui/figures.tsx'
import { Empty, Loaded, Notice } from '../../ui/states.tsx'
import { ActorLink, Ago, formatCount, plural, Text } from '../../ui/text.tsx'
import { Json } from '../../ui/values.tsx'
import { Card, type Column, Facts, Pager, Table, View } from '../../ui/view.tsx'
import { callerText } from '../actor/rows.ts'
import { BuiltIn, HistoryLinks, Interruption } from '../built-in.tsx'
import { LeftActors } from './left-actors.tsx'

/** Pages are short, because each row takes two requests. */
const PAGE_ROWS = 20
const COUNTS = [
  ['matched', 'Actors found'],
  ['applied', 'Applied'],
  ['skipped', 'Skipped'],
  ['failed', 'Failed'],
] as const

const COLUMNS: readonly Column<ListedView>[] = [
  {
    title: 'Batch',
    cell: ({ id, key }) => (
      <>
        <ActorLink address={id}>{key}</ActorLink>
        <div class="muted small">
          <Purpose address={id} />
        </div>
      </>
    ),
  },
  {
    title: 'Status',
    cell: ({ status, quarantined }) => <BatchBadge status={status} isPaused={quarantined === true} />,
  },
  ...COUNTS.map(([name, title]) => ({
    title,
    isNumber: true,
    isMinor: name !== 'failed',
    cell: ({ id }: ListedView) => <Count address={id} name={name} />,
  })),
  {
    title: 'Started',
    isNumber: true,
    isMinor: true,
    cell: ({ startedAt }) => startedAt !== undefined && <Ago at={startedAt} />,
  },
]

export function BatchesView() {
  const after = parameters.value.get('after') ?? undefined
  const query = useQuery('list', { type: BATCH_TYPE, order: 'newest', after, limit: PAGE_ROWS + 1 })
  // One row more than a page is requested. If that row exists, there is a next page, which begins after `last`.
  const last = query.data?.[PAGE_ROWS] && query.data[PAGE_ROWS - 1]
  return (
    <View title="Batches" description="Operations on all actors that match a search, newest first.">
      <Card isFlush>
        <Loaded query={query}>
          {batches =>
            batches.length === 0 ? (
              <Empty
                title="No batches"
                icon="layers"
                action={<a href={href.find()}>Find actors, and run a batch on them</a>}
              />
            ) : (
              <Table
                label="Batches"
                columns={COLUMNS}
                rows={batches.slice(0, PAGE_ROWS)}
                rowKey={({ id }) => id}
              />
            )
          }
        </Loaded>
        <Pager next={last && `${last.id},${last.startedAt}`} />
      </Card>
    </View>
  )
}

function Count({ address, name }: { address: string; name: (typeof COUNTS)[number][0] }) {
  const { data } = useBatch(address)
  if (data === undefined) return null
  const count = data.counts[name]
  return name === 'failed' && count > 0 ? (
    <Badge tone="danger">{formatCount(count)}</Badge>
  ) : (
    formatCount(count)
  )
}

function BatchBadge({ status, isPaused }: { status: ActorView['status']; isPaused: boolean }) {
  return isPaused && status === 'active' ? (
    <Badge tone="warning">Paused</Badge>
  ) : (
    <StatusBadge status={status} />
  )
}

/** Says what a batch does, as in `Send SHIP to actors of order`. */
function Purpose({ address }: { address: string }) {
  const { data, error } = useStartOf({ id: address })
  if (Object(error).status === 403) return <Text>You may not see this batch.</Text>
  const { query, order: operation } = Object(data?.input) as Partial<BatchInput>
  // The input is not loaded yet, or the history no longer has it.
  if (typeof operation !== 'object') return null
  // An operation is an object with one field, which names it, as in `{ cancel: 'the reason' }`.
  const verb = 'send' in operation ? `send ${operation.send.type} to` : Object.keys(operation).join()
  return <Text>{`${verb.charAt(0).toUpperCase()}${verb.slice(1)} actors of ${query?.type}`}</Text>
}

export function BatchView({ address }: { address: string }) {
  return (
    <BuiltIn kind="batch" address={address}>
      {actor => <Batch actor={actor} />}
    </BuiltIn>
  )
}

/** The page of one batch. A batch is an actor, so it is paused by a quarantine, and resumed by a release. */
function Batch({ actor }: { actor: ActorView }) {
  const { id: address, status, quarantine, at } = actor
  const { data: batch } = useBatch(address)
  const counts = batch?.counts
  const start = useStartOf({ id: address }).data
  const { query, order: operation } = Object(start?.input) as Partial<BatchInput>
  const { send, cancel, terminate } = Object(operation)
  const reason = cancel ?? terminate ?? start?.caller?.reason
  const actions = status === 'active' && (
    <>
      {quarantine === undefined ? (
        <Button verb="quarantine" icon="pause" onClick={() => pause(address)}>
          Pause
        </Button>
      ) : (
        <Button verb="release" variant="primary" onClick={() => resume(address, quarantine.since)}>
          Resume
        </Button>
      )}
      <StopBatch address={address} />
    </>
  )
  return (
    <View
      title={idOf(address).key}
      above={<a href={href.batches()}>Batches</a>}
      badges={<BatchBadge status={status} isPaused={quarantine !== undefined} />}
      description={<HistoryLinks address={address} />}
      actions={actions}
    >
      {quarantine && status === 'active' && (
        <Notice tone="warning">
          Paused: <Text>{quarantine.reason}</Text>
        </Notice>
      )}
      <Interruption actor={actor} isPaused={quarantine !== undefined} />
      <Figures
        figures={COUNTS.map(([name, label]) => ({
          label,
          value: counts === undefined ? '…' : formatCount(counts[name]),
          tone: name === 'failed' && counts?.failed ? 'danger' : undefined,
        }))}
      />
      {counts !== undefined && counts.unknown > 0 && (
        <Notice tone="warning">
          The batch has ended while it was working on {plural(counts.unknown, 'further actor')}, which may
          have got the operation.
        </Notice>
      )}
      {counts?.failure !== undefined && (
        <Notice tone="warning">
          Last failure: <Text>{counts.failure}</Text>
        </Notice>
      )}
      {batch && <LeftActors batch={batch} input={start?.input as BatchInput | undefined} />}
      {start && (
        <Card title={<Purpose address={address} />}>
          <Facts
            facts={{
              Started: start.caller && <Text>{callerText(start.caller)}</Text>,
              Reason: reason && <Text>{reason}</Text>,
              [status === 'active' ? 'Changed' : 'Ended']: <Ago at={at} />,
            }}
          />
          <Json value={{ query, ...(send && { event: send }) }} depth={3} />
        </Card>
      )}
    </View>
  )
}

function pause(address: string): void {
  confirm({
    title: 'Pause the batch?',
    body: <p>It may finish the actors that it has found already, and then waits until you resume it.</p>,
    action: 'Pause',
    reason: 'required',
    run: reason => command('quarantine', { address, reason }),
  })
}

function resume(address: string, seenAt: number): void {
  confirm({
    title: 'Resume the batch?',
    body: <p>It continues where it was paused.</p>,
    action: 'Resume',
    run: () => command('release', { address, seenAt }),
  })
}
