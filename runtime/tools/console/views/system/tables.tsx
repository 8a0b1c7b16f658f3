/** The tables of the view System: queues, schedules, consumer groups, and a cluster's members and shards. */

import type { ComponentChildren } from 'preact'
import type {
  GroupView,
  MemberView,
  QueueView,
  ScheduleView,
  ShardView,
  SourceView,
} from '#actors/contract/system.ts'
import { visible } from '#runtime/core/util/visible-text.ts'
import { href } from '../../links.ts'
import { Badge } from '../../ui/controls.tsx'
import { isUtc } from '../../ui/preferences.ts'
import {
  ActorLink,
  Ago,
  Countdown,
  formatCount,
  formatDuration,
  formatTime,
  now,
  plural,
  Text,
} from '../../ui/text.tsx'
import { Card, type Column, Table } from '../../ui/view.tsx'
import { versionText } from '../types/types.tsx'

interface SectionProps<Row> {
  readonly title: string
  readonly columns: readonly Column<Row>[]
  readonly rows: readonly Row[]
  rowKey(row: Row, index: number): string | number
  /** False while some shards are missing. */
  readonly isComplete?: boolean
  /** What to do if there are none. */
  readonly children: ComponentChildren
}

function Section<Row>({ title, children, isComplete = true, ...table }: SectionProps<Row>) {
  return (
    <Card title={title} isFlush={table.rows.length > 0}>
      {table.rows.length > 0 ? (
        <Table label={title} {...table} />
      ) : (
        <p class="muted">{isComplete ? children : 'None in the shards that responded.'}</p>
      )}
    </Card>
  )
}

const count = (value: number) => <span class={value === 0 ? 'muted' : undefined}>{formatCount(value)}</span>
const typeLink = (type: string) => (
  <a href={href.type(type)}>
    <Text>{type}</Text>
  </a>
)
const below = (text: string | undefined) =>
  text && (
    <div class="muted small">
      <Text>{text}</Text>
    </div>
  )

const QUEUE_COLUMNS: readonly Column<QueueView>[] = [
  {
    title: 'Queue',
    cell: ({ queue, activity }) => (
      <>
        {queue === undefined ? <span class="muted">No queue</span> : <Text>{queue}</Text>}
        {below(`activity ${activity}`)}
      </>
    ),
  },
  { title: 'Runs on', cell: runsOn },
  { title: 'Limits', isMinor: true, cell: limitsOf },
  { title: 'Running', isNumber: true, isMinor: true, cell: row => count(row.running) },
  {
    title: 'Waiting',
    isNumber: true,
    cell: row => (
      <>
        {row.isPartial && 'at least '}
        {count(row.waiting)}
      </>
    ),
  },
  {
    title: 'Longest wait',
    isNumber: true,
    isMinor: true,
    cell: row => row.waiting > 0 && formatDuration(row.waitedMs),
  },
]

const WORKERS_NAMED = 4

function runsOn({ hasWorker, isElsewhere, waiting, leased, workers = [] }: QueueView) {
  // `leased` counts the attempts that workers are running. `isElsewhere` means that only workers may run the activity.
  if (hasWorker === true || leased > 0)
    return (
      <>
        <Badge tone="success">{workers.length === 0 ? 'Workers' : plural(workers.length, 'worker')}</Badge>
        {below(
          [...workers.slice(0, WORKERS_NAMED), ...(workers.length > WORKERS_NAMED ? ['…'] : [])].join(', '),
        )}
      </>
    )
  if (isElsewhere) return <Badge tone={waiting > 0 ? 'danger' : 'warning'}>No worker</Badge>
  return <Badge>The runtime</Badge>
}

function limitsOf({ concurrency, perSecond }: QueueView) {
  const limits = [concurrency && `${concurrency} at once`, perSecond && `${perSecond} per second`].filter(
    Boolean,
  )
  return <span class="muted">{limits.join(', ') || 'None'}</span>
}

export function Queues({ queues }: { queues: readonly QueueView[] }) {
  return (
    <Section
      title="Queues and workers"
      columns={QUEUE_COLUMNS}
      rows={queues}
      // The rows are keyed by index, because redacted queues all have the same name.
      rowKey={(_, index) => index}
    >
      None. Give an activity a <code>queue</code> to run it on workers, or a <code>concurrency</code> to limit
      it.
    </Section>
  )
}

const SCHEDULE_COLUMNS: readonly Column<ScheduleView>[] = [
  {
    title: 'Schedule',
    cell: ({ address, id, cron, timeZone }) => (
      <>
        <ActorLink address={address}>{id}</ActorLink>
        {below(`${cron} · ${timeZone}`)}
      </>
    ),
  },
  { title: 'Starts', isMinor: true, cell: row => typeLink(row.type) },
  { title: 'Next tick', cell: row => <NextTick {...row} /> },
  {
    title: 'Then',
    isMinor: true,
    cell: ({ ticks, timeZone }) => ticks.slice(1).map(at => below(tickText(at, timeZone))),
  },
  { title: 'Started', isNumber: true, isMinor: true, cell: row => count(row.started) },
  { title: 'Skipped', isNumber: true, isMinor: true, cell: row => count(row.skipped) },
  {
    title: 'Failed',
    isNumber: true,
    cell: ({ failed, failure }) =>
      failed === 0 ? (
        count(0)
      ) : (
        <>
          <Badge tone="danger">{formatCount(failed)}</Badge>
          {below(failure)}
        </>
      ),
  },
]

/** A tick that is this late is shown as overdue, since it is waiting for a runtime. */
const OVERDUE_MS = 60_000

export function NextTick({
  ticks: [next],
  paused,
  timeZone,
}: Pick<ScheduleView, 'ticks' | 'paused' | 'timeZone'>) {
  if (paused !== undefined)
    return (
      <>
        <Badge tone="warning">Paused</Badge>
        {below(paused)}
      </>
    )
  if (next === undefined) return <span class="muted">None</span>
  return (
    <>
      {next < now.value - OVERDUE_MS ? <Badge tone="warning">Overdue</Badge> : <Countdown to={next} />}
      {below(tickText(next, timeZone))}
    </>
  )
}

/** Formats a tick in the schedule's time zone, if the browser knows that zone and the user has not chosen UTC. */
function tickText(at: number, timeZone: string): string {
  if (isUtc.value) return formatTime(at)
  try {
    return new Date(at).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'medium', timeZone })
  } catch {
    return new Date(at).toISOString()
  }
}

export function Schedules({
  schedules,
  isComplete,
}: {
  schedules: readonly ScheduleView[]
  isComplete: boolean
}) {
  return (
    <Section
      title="Schedules"
      columns={SCHEDULE_COLUMNS}
      rows={schedules}
      rowKey={row => row.address}
      isComplete={isComplete}
    >
      None. <code>runtime.schedule()</code> or <code>perdure schedule</code> starts an actor at each tick of a
      cron pattern.
    </Section>
  )
}

const GROUP_COLUMNS: readonly Column<GroupView>[] = [
  { title: 'Group', cell: ({ address, name }) => <ActorLink address={address}>{name}</ActorLink> },
  {
    title: 'Reads',
    isMinor: true,
    cell: ({ type, events }) => (
      <>
        {typeLink(type)}
        {below(events?.join(', '))}
      </>
    ),
  },
  { title: 'Lag', cell: row => <GroupLag {...row} /> },
  {
    title: 'Last progress',
    isMinor: true,
    cell: ({ syncedAt }) =>
      syncedAt === undefined ? <span class="muted">Never</span> : <Ago at={syncedAt} />,
  },
  { title: 'Pending', isNumber: true, cell: row => count(row.pending) },
  { title: 'Retrying', isNumber: true, isMinor: true, cell: row => count(row.retrying) },
  { title: 'Handled', isNumber: true, isMinor: true, cell: row => count(row.handled) },
  { title: 'Dead letters', isNumber: true, isMinor: true, cell: row => count(row.deadLettered) },
]

/** A group's lag is a warning once its oldest unread event has this age. Younger events are simply on their way. */
const BEHIND_MS = 10_000

function GroupLag({ lag }: GroupView) {
  if (lag === undefined) return <span class="muted">Not known</span>
  const { unread, isPartial, oldestAt } = lag
  // No unread event was found. With `isPartial` the counting stopped early, so there may still be some.
  if (oldestAt === undefined)
    return isPartial ? <span class="muted">Counting…</span> : <Badge tone="success">Up to date</Badge>
  return (
    <>
      <Badge tone={oldestAt < now.value - BEHIND_MS ? 'warning' : 'neutral'}>
        {isPartial ? `${formatCount(unread)}+ events` : plural(unread, 'event')} behind
      </Badge>
      <div class="muted small">
        oldest: <Ago at={oldestAt} />
      </div>
    </>
  )
}

export function Groups({ groups, isComplete }: { groups: readonly GroupView[]; isComplete: boolean }) {
  return (
    <Section
      title="Consumer groups"
      columns={GROUP_COLUMNS}
      rows={groups}
      rowKey={row => row.address}
      isComplete={isComplete}
    >
      None. <code>runtime.consumerGroup()</code> handles the events that the actors of a type publish.
    </Section>
  )
}

const SOURCE_STATES = {
  reading: { label: 'Reading', tone: 'success' },
  paused: { label: 'Paused', tone: 'warning' },
  failing: { label: 'Failing', tone: 'danger' },
  waiting: { label: 'Needs an operator', tone: 'danger' },
  stopped: { label: 'Not running', tone: 'neutral' },
} as const

const SOURCE_COLUMNS: readonly Column<SourceView>[] = [
  { title: 'Source', cell: row => <Text>{row.name}</Text> },
  { title: 'Stream', isMinor: true, cell: row => <Text>{row.stream}</Text> },
  {
    title: 'State',
    cell: ({ state, problem }) => (
      <>
        <Badge tone={SOURCE_STATES[state].tone}>{SOURCE_STATES[state].label}</Badge>
        {below(problem)}
      </>
    ),
  },
  { title: 'Unread', isNumber: true, cell: ({ lag }) => lag !== undefined && count(lag) },
  { title: 'Oldest', isMinor: true, cell: ({ oldestAt }) => oldestAt !== undefined && <Ago at={oldestAt} /> },
  { title: 'Sequence', isNumber: true, isMinor: true, cell: row => count(row.sequence) },
  { title: 'Missed', isNumber: true, cell: row => count(row.missed) },
]

export function Sources({ sources }: { sources: readonly SourceView[] }) {
  return (
    <Card title="Sources" isFlush>
      <Table label="Sources" columns={SOURCE_COLUMNS} rows={sources} rowKey={row => row.name} />
    </Card>
  )
}

const MEMBER_STATES = {
  active: { label: 'Active', tone: 'success' },
  draining: { label: 'Draining', tone: 'warning' },
  skewed: { label: 'Clock skew', tone: 'danger' },
  outdated: { label: 'Version too old', tone: 'danger' },
} as const

export function Cluster({
  members,
  shards,
}: {
  members: readonly MemberView[]
  shards: readonly ShardView[]
}) {
  const having = (role: 'owner' | 'standby', { id }: MemberView) =>
    count(shards.filter(shard => shard[role] === id).length)
  const columns: Column<MemberView>[] = [
    {
      title: 'Member',
      cell: ({ id, host, pid }) => (
        <>
          <Text>{id}</Text>
          {below(`${host}, pid ${pid}`)}
        </>
      ),
    },
    {
      title: 'State',
      cell: ({ state }) => <Badge tone={MEMBER_STATES[state].tone}>{MEMBER_STATES[state].label}</Badge>,
    },
    {
      title: 'Runs',
      isMinor: true,
      cell: ({ versions }) =>
        below(
          Object.entries(versions)
            .flatMap(([type, version]) =>
              type.startsWith('perdure:') ? [] : `${type}@${versionText(version)}`,
            )
            .join(', '),
        ),
    },
    { title: 'Joined', isMinor: true, cell: row => <Ago at={row.since} /> },
    { title: 'Heartbeat', isMinor: true, cell: row => `${formatDuration(row.silentMs)} ago` },
    { title: 'Owns', isNumber: true, cell: row => having('owner', row) },
    { title: 'Standby', isNumber: true, isMinor: true, cell: row => having('standby', row) },
  ]
  return (
    <>
      <Section title="Members" columns={columns} rows={members} rowKey={row => row.id}>
        No member is running. Start one with <code>perdure run --nats</code>.
      </Section>
      <Card title="Shards">
        <ul class="shards" aria-label="Shards">
          {shards.map(shardItem)}
        </ul>
      </Card>
    </>
  )
}

function shardItem({ shard, owner, standby, position, commandsWaiting = 0 }: ShardView) {
  // `position` is the number of the shard's entries. It is missing if the shard's owner has not reported it.
  const tone = owner === undefined ? 'danger' : position === undefined ? 'warning' : undefined
  const figures = position === undefined ? 'no figures' : plural(position, 'entry', 'entries')
  return (
    <li
      key={shard}
      data-tone={tone}
      title={visible(`Owner: ${owner ?? 'none'}, standby: ${standby ?? 'none'}`)}
    >
      <strong>Shard {shard}</strong> <span>{owner === undefined ? 'No owner' : <Text>{owner}</Text>}</span>{' '}
      <span class="muted">{standby === undefined ? 'no standby' : <Text>{`standby ${standby}`}</Text>}</span>{' '}
      <span class="muted">{commandsWaiting > 0 ? `${formatCount(commandsWaiting)} waiting` : figures}</span>
    </li>
  )
}
