/** The views of all schedules and of one: its plan, its next tick, and the actors that it has started. */
import type { ActorView } from '#actors/contract/views.ts'
import { addressOf, idOf } from '#actors/model/address.ts'
import type { RunsContext, ScheduleContext } from '#runtime/features/schedules/types.ts'
import { useQuery } from '../../api/queries.ts'
import { useOwnTypes } from '../../api/runtime.ts'
import { href, parameters } from '../../links.ts'
import { Badge, StatusBadge } from '../../ui/controls.tsx'
import { Figures } from '../../ui/figures.tsx'
import { Empty, Loaded, Notice } from '../../ui/states.tsx'
import { ActorLink, formatCount, plural, Text } from '../../ui/text.tsx'
import { Json } from '../../ui/values.tsx'
import { Card, Facts, Pager, Table, View } from '../../ui/view.tsx'
import { BuiltIn, HistoryLinks, Interruption } from '../built-in.tsx'
import { Results } from '../find/results.tsx'
import { quoted } from '../find/search.ts'
import { NextTick, Schedules } from '../system/tables.tsx'
import { ScheduleOperations } from './operations.tsx'

const PAGE_ROWS = 50
const RUNS_SHOWN = 10
const OVERLAPS = { skip: 'Skips the tick', queue: 'The tick waits', allow: 'Starts another' }
const MISSED = { last: 'Starts the last', all: 'Starts all', skip: 'Skips them' }
/** The labels of a schedule that has halted, by the state of its clock. */
const HALTS: Readonly<Record<string, string>> = {
  paused: 'Paused',
  removed: 'Removed',
  over: 'No more ticks',
  stuck: 'Invalid pattern',
}

export function SchedulesView() {
  return (
    <View title="Schedules" description="Each starts an actor at the ticks of a cron pattern.">
      {useOwnTypes() === undefined ? <AllSchedules /> : <ScheduleNames />}
    </View>
  )
}

/** Lists the schedules from the response of `system`, which has a `position` only if all shards have responded. */
function AllSchedules() {
  return (
    <Loaded query={useQuery('system', {}, { everyMs: 3_000 })}>
      {({ schedules, position }) => <Schedules schedules={schedules} isComplete={position !== undefined} />}
    </Loaded>
  )
}

/** Lists only the names of the schedules, for a user who is limited to some types and so may not call `system`. */
function ScheduleNames() {
  const after = parameters.value.get('after') ?? undefined
  const query = useQuery('list', { type: 'perdure:schedule', status: 'active', after, limit: PAGE_ROWS + 1 })
  return (
    <Card isFlush>
      <Loaded query={query}>
        {rows =>
          rows.length === 0 ? (
            <Empty title="No schedules" icon="clock" />
          ) : (
            <Table
              label="Schedules"
              rows={rows.slice(0, PAGE_ROWS)}
              columns={[
                { title: 'Schedule', cell: ({ id, key }) => <ActorLink address={id}>{key}</ActorLink> },
              ]}
              rowKey={({ id }) => id}
            />
          )
        }
      </Loaded>
      <Pager next={query.data?.[PAGE_ROWS] && query.data[PAGE_ROWS - 1]?.id} />
    </Card>
  )
}

export function ScheduleView({ address }: { address: string }) {
  return (
    <BuiltIn kind="schedule" address={address}>
      {actor => <Schedule actor={actor} />}
    </BuiltIn>
  )
}

function Schedule({ actor }: { actor: ActorView }) {
  const { id: address, status } = actor
  const context = actor.context as ScheduleContext & Partial<RunsContext>
  const { plan, paused, started, skipped, failed, failure, backfilled, watching } = context
  const { clock } = Object(actor.value)
  const halt = status === 'active' ? HALTS[clock] : undefined
  const isOperable = status === 'active' && clock !== 'removed'
  const { key } = idOf(address)
  return (
    <View
      title={key}
      above={<a href={href.schedules()}>Schedules</a>}
      badges={halt === undefined ? <StatusBadge status={status} /> : <Badge tone="warning">{halt}</Badge>}
      description={<HistoryLinks address={address} />}
      actions={isOperable && <ScheduleOperations actor={actor} plan={plan} isPaused={paused !== undefined} />}
    >
      <Interruption actor={actor} />
      {failure !== undefined && (
        <Notice tone="warning">
          Last failure: <Text>{failure}</Text>
        </Notice>
      )}
      {backfilled && (
        <Notice tone={backfilled.error === undefined ? 'neutral' : 'warning'}>
          Last backfill: <Text>{backfilled.error ?? plural(backfilled.ticks ?? 0, 'tick')}</Text>
        </Notice>
      )}
      {isOperable && watching?.key !== undefined && (
        <p>
          Ticks wait for the end of <ActorLink address={addressOf(watching.type, watching.key)} />
        </p>
      )}
      <Figures
        figures={[
          { label: 'Started', value: formatCount(started) },
          { label: 'Skipped while running', value: formatCount(skipped) },
          { label: 'Failed to start', value: formatCount(failed), tone: failed > 0 ? 'danger' : undefined },
        ]}
      />
      {/* An application may redact a field that is also called `plan`. */}
      {plan.pattern?.cron !== undefined && (
        <>
          <Plan {...context} {...(!isOperable && { next: undefined, paused: undefined })} />
          <Runs type={plan.type} id={key} />
        </>
      )}
    </View>
  )
}

function Plan({ plan: { pattern, type, input, overlap, missed }, next, paused }: ScheduleContext) {
  const facts = {
    'Next tick': (
      <NextTick ticks={next === undefined ? [] : [next]} paused={paused} timeZone={pattern.timeZone} />
    ),
    Pattern: (
      <code>
        <Text>{pattern.cron}</Text>
      </code>
    ),
    'Time zone': <Text>{pattern.timeZone}</Text>,
    Starts: (
      <a href={href.type(type)}>
        <Text>{type}</Text>
      </a>
    ),
    'While the last actor is active': OVERLAPS[overlap],
    'Ticks missed in downtime': MISSED[missed],
  }
  return (
    <Card title="Plan">
      <Facts facts={facts} />
      {Object.keys(input).length > 0 && <Json value={{ input }} />}
    </Card>
  )
}

function Runs({ type, id }: { type: string; id: string }) {
  // The key of a started actor is the schedule's id and a time. The year's first digits keep the actors of `daily-eu`
  // out of the list for `daily`.
  const prefix = `${id}-20`
  return (
    <Card
      title="Latest actors"
      isFlush
      actions={<a href={href.find({ type, q: quoted(prefix) })}>Show all</a>}
    >
      <Loaded query={useQuery('list', { type, prefix, order: 'newest', limit: RUNS_SHOWN })}>
        {actors =>
          actors.length === 0 ? (
            <Empty title="No actors" icon="clock">
              Those that it starts appear here.
            </Empty>
          ) : (
            <Results actors={actors} />
          )
        }
      </Loaded>
    </Card>
  )
}
