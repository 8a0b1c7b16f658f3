/** One type: where its actors are and for how long, its versions, and what it takes and invokes. */
import './type.css'
import type { ChartState, DefinitionView, SourceView } from '#actors/contract/definition.ts'
import { visible } from '#runtime/core/util/visible-text.ts'
import type { Output } from '../../api/client.ts'
import { type Query, useQuery } from '../../api/queries.ts'
import { Chart } from '../../chart/chart.tsx'
import { ageOf } from '../../chart/drawing.tsx'
import { href, parameters, setParameters } from '../../links.ts'
import { Badge, STATUSES } from '../../ui/controls.tsx'
import { Figures } from '../../ui/figures.tsx'
import { Empty, Loaded, Notice } from '../../ui/states.tsx'
import { formatCount, formatDuration, Text } from '../../ui/text.tsx'
import { Card, type Column, Table, View } from '../../ui/view.tsx'
import { type Counts, countOf, STATUS_NAMES, statusColumns, Version, versionText } from './types.tsx'

/** The actors that the view is about. An undefined version stands for all versions. */
interface Scope {
  readonly type: string
  readonly version: string | undefined
}

export function TypeView({ type }: { type: string }) {
  const version = parameters.value.get('version') ?? undefined
  // With `child`, the view shows the definition of one of the type's children. A child's child is named as `a/b`.
  const ofChild = parameters.value.get('child') ?? undefined
  const scope = { type, version }
  // The definition is polled, because a deploy changes it.
  const definition = useQuery('definition', { ...scope, ofChild }, { everyMs: 15_000 })
  const counts = useQuery('stats', {}).data?.actors.filter(count => count.type === type)
  const versions = [
    ...new Set([...(definition.data?.versions ?? []), ...(counts ?? []).map(count => count.version)]),
  ]
  const kind = definition.data?.kind ?? 'unknown'
  return (
    <View
      title={ofChild === undefined ? type : `${type} › ${ofChild.replaceAll('/', ' › ')}`}
      above={
        ofChild === undefined ? (
          <a href={href.types()}>Types</a>
        ) : (
          <a href={href.type(type, { version })}>Back to the type</a>
        )
      }
      badges={kind !== 'unknown' && <Badge>{kind}</Badge>}
      actions={
        <>
          {versions.length > 1 && <VersionChoice versions={versions} chosen={version} />}
          <a class="button" href={href.find(scope)}>
            Find actors
          </a>
        </>
      }
    >
      {ofChild === undefined && counts !== undefined && definition.isLoaded && (
        <Totals scope={scope} counts={counts} />
      )}
      <Loaded query={definition}>
        {data =>
          ofChild === undefined ? (
            <Root definition={data} scope={scope} versions={versions} counts={counts ?? []} />
          ) : (
            <div class="type-columns">
              {(data.kind === 'machine' || data.kind === 'agent') && data.chart && (
                <Card title="Chart" isFlush>
                  <Chart chart={data.chart} label="Chart of the child" />
                </Card>
              )}
              <div class="type-side">
                <Parts definition={data} version={version} ofChild={ofChild} />
              </div>
            </div>
          )
        }
      </Loaded>
    </View>
  )
}

function VersionChoice({ versions, chosen }: { versions: readonly string[]; chosen: string | undefined }) {
  return (
    <select
      aria-label="Version"
      value={chosen ?? ''}
      onChange={event => setParameters({ version: event.currentTarget.value })}
    >
      <option value="">All versions</option>
      {versions.map(version => (
        <option key={version} value={version}>
          Version {visible(versionText(version))}
        </option>
      ))}
    </select>
  )
}

function Totals({ scope, counts }: { scope: Scope; counts: Counts }) {
  const own = counts.filter(count => (scope.version ?? count.version) === count.version)
  const figures = STATUS_NAMES.map(status => ({
    label: STATUSES[status].label,
    value: formatCount(countOf(own, status)),
    href: href.find({ ...scope, status }),
    tone: status === 'error' && countOf(own, status) > 0 ? ('danger' as const) : undefined,
  }))
  return <Figures figures={figures} />
}

interface RootProps {
  readonly definition: DefinitionView
  readonly scope: Scope
  readonly versions: readonly string[]
  readonly counts: Counts
}

function Root({ definition, scope, versions, counts }: RootProps) {
  const { type, kind, chart, hasCode, version } = definition
  const states = useQuery('states', scope, { enabled: kind !== 'store' })
  const finals = new Set(
    chart && statesIn(chart).flatMap(state => (state.type === 'final' ? state.path : [])),
  )
  // An actor that has ended waits for nothing, so it counts only in a final state, and without an age.
  const countsByPath = (states.data ?? []).map(({ state, count, active, oldestAt, retrying, failed }) => [
    state,
    finals.has(state) && active === 0
      ? { count: count - (failed ?? 0), failed }
      : { count: active, oldestAt, retrying, failed },
  ])
  // A state links to its active actors, if it has any. Otherwise a final state links to all actors in it, and any other
  // state to the actors that have failed there.
  const linkOf = (state: string) =>
    !states.data?.some(group => group.state === state && group.active > 0)
      ? href.find({ ...scope, state, status: finals.has(state) ? undefined : 'error' })
      : href.find({ ...scope, state, status: 'active', order: 'longest' })
  // The chart is that of one version, but without a chosen version its counts include the actors of the others.
  const isMixed =
    scope.version === undefined &&
    counts.some(count => count.status === 'active' && count.version !== version)
  return (
    <>
      {!hasCode && (
        <Notice tone="neutral">
          The code of this version is not loaded, so this is what the journal has stored of it. Pass its
          module with <code>--actors</code>, or list it under <code>previous</code>, to see all of it.
        </Notice>
      )}
      <div class="type-columns">
        {(kind === 'machine' || kind === 'agent') && chart && (
          <Card
            title="Chart"
            isFlush
            actions={
              isMixed && (
                <span class="muted small">
                  Of version <Version version={version} />, with the actors of all versions
                </span>
              )
            }
          >
            <Chart
              chart={chart}
              label={`Chart of ${visible(type)}`}
              counts={Object.fromEntries(countsByPath)}
              href={linkOf}
            />
          </Card>
        )}
        <div class="type-side">
          {kind !== 'store' && (
            <Occupied scope={scope} query={states} kind={kind} chart={chart} linkOf={linkOf} />
          )}
          <Versions definition={definition} versions={versions} counts={counts} />
          <Parts definition={definition} version={scope.version} />
        </div>
      </div>
    </>
  )
}

function statesIn(state: ChartState): ChartState[] {
  return [state, ...state.children.flatMap(statesIn)]
}

type StateRow = Output<'states'>[number]

/** What a workflow or an agent waits for in each of its built-in states. */
const MEANINGS: Partial<Record<DefinitionView['kind'], ReadonlyMap<string, string>>> = {
  workflow: new Map([
    ['receive', 'an event'],
    ['sleep', 'a timer'],
  ]),
  agent: new Map([
    ['idle', 'the next message'],
    ['model', 'the model'],
    ['tool', 'a tool'],
    ['waiting', 'an approval or a result'],
  ]),
}

interface OccupiedProps {
  readonly scope: Scope
  readonly query: Query<Output<'states'>>
  readonly kind: DefinitionView['kind']
  readonly chart: ChartState | undefined
  linkOf(state: string): string
}

/** The innermost states with active actors, those with the longest wait first. */
function Occupied({ scope, query, kind, chart, linkOf }: OccupiedProps) {
  const regions = (chart ? statesIn(chart) : []).flatMap(state =>
    state.type === 'parallel' ? state.children : [],
  )
  // A state is named from its parallel region downward, since the last key alone often says little.
  const parentOf = (state: string) =>
    regions.findLast(({ path }) => state.startsWith(`${path}.`))?.path ??
    state.split('.').slice(0, -1).join('.')
  const active = query.data?.filter(group => group.active > 0) ?? []
  const rows = active
    .filter(({ state }) => !active.some(other => other.state.startsWith(`${state}.`)))
    .sort((a, b) => (a.oldestAt ?? Number.MAX_VALUE) - (b.oldestAt ?? Number.MAX_VALUE))
  const columns: Column<StateRow>[] = [
    {
      title: kind === 'machine' ? 'State' : 'Waiting for',
      cell: ({ state, retrying, failed }) => (
        <>
          <a href={linkOf(state)}>
            <Text>{state.includes('.') ? state.slice(parentOf(state).length + 1) : state}</Text>
          </a>{' '}
          <span class="muted">{MEANINGS[kind]?.get(state)}</span>{' '}
          {retrying && (
            <a href={href.find({ ...scope, state, retrying: true })}>
              <Badge tone="warning">{formatCount(retrying)} retrying</Badge>
            </a>
          )}{' '}
          {failed && (
            <a href={href.find({ ...scope, state, status: 'error' })}>
              <Badge tone="danger">{formatCount(failed)} failed</Badge>
            </a>
          )}
          {state.includes('.') && (
            <div class="muted small">
              <Text>{`in ${parentOf(state)}`}</Text>
            </div>
          )}
        </>
      ),
    },
    { title: 'Actors', isNumber: true, cell: row => formatCount(row.active) },
    {
      title: 'Longest wait',
      isNumber: true,
      cell: ({ oldestAt }) => oldestAt !== undefined && <Age at={oldestAt} />,
    },
  ]
  return (
    <Card title="Active actors" isFlush>
      <Loaded query={query}>
        {() =>
          rows.length === 0 ? (
            <Empty icon="clock" title="No actor is active">
              Start one in Find, or with <code>perdure start</code>.
            </Empty>
          ) : (
            <Table label="Active actors by state" columns={columns} rows={rows} rowKey={row => row.state} />
          )
        }
      </Loaded>
    </Card>
  )
}

function Age({ at }: { at: number }) {
  return <time dateTime={new Date(at).toJSON()}>{ageOf(at, 2)}</time>
}

function Versions({
  definition: { type, versions: registered },
  versions,
  counts,
}: Omit<RootProps, 'scope'>) {
  const rows = versions.map(version => ({
    version,
    counts: counts.filter(count => count.version === version),
  }))
  type Row = (typeof rows)[number]
  const cell = ({ version, counts }: Row) => (
    <span class="row">
      <Version version={version} />
      {version === registered[0] && <Badge>current</Badge>}
      {registered.length > 0 && !registered.includes(version) && (
        <Badge tone={countOf(counts, 'active') > 0 ? 'danger' : 'neutral'}>no code</Badge>
      )}
    </span>
  )
  const columns = [
    { title: 'Version', cell },
    // The column of the last status, `stopped`, is left out.
    ...statusColumns<Row>(({ version }) => ({ type, version })).slice(0, 3),
  ]
  return (
    <Card title="Versions" isFlush>
      <Table label="Versions" columns={columns} rows={rows} rowKey={row => row.version} />
    </Card>
  )
}

interface PartsProps {
  readonly definition: DefinitionView
  readonly version: string | undefined
  readonly ofChild?: string
}

function Parts({
  definition: { type, kind, activities, events, input, selectors },
  version,
  ofChild,
}: PartsProps) {
  const nameCell = ({ name, kind }: SourceView) => {
    const child = ofChild === undefined ? name : `${ofChild}/${name}`
    const text = <Text>{name}</Text>
    return kind === 'child' ? <a href={href.type(type, { version, child })}>{text}</a> : text
  }
  const takes = [
    ...(input === undefined ? [] : [{ name: 'Its input', fields: fieldsOf(input), isInput: true }]),
    ...events.map(({ type, schema }) => ({ name: type, fields: fieldsOf(schema), isInput: false })),
  ]
  return (
    <>
      {activities.length > 0 && (
        <Card title={kind === 'agent' ? 'Model and tools' : 'Activities and children'} isFlush>
          <Table
            label="Activities and children"
            rows={activities}
            rowKey={row => row.name}
            columns={[
              { title: 'Name', cell: nameCell },
              {
                title: 'How it runs',
                cell: row => (
                  <span class="muted">
                    <Text>{howItRuns(row)}</Text>
                  </span>
                ),
              },
            ]}
          />
        </Card>
      )}
      {takes.length > 0 && (
        <Card title="Input and events" isFlush>
          <Table
            label="Input and events"
            rows={takes}
            rowKey={row => `${row.isInput} ${row.name}`}
            columns={[
              {
                title: 'Takes',
                cell: row => (
                  <span class={row.isInput ? undefined : 'mono'}>
                    <Text>{row.name}</Text>
                  </span>
                ),
              },
              {
                title: 'Fields',
                cell: row => (
                  <span class="muted">
                    <Text>{row.fields}</Text>
                  </span>
                ),
              },
            ]}
          />
        </Card>
      )}
      {selectors.length > 0 && (
        <Card title="Selectors">
          <span class="mono">
            <Text>{selectors.join(', ')}</Text>
          </span>
        </Card>
      )}
    </>
  )
}

function fieldsOf(schema: DefinitionView['input']): string {
  if (schema === undefined) return 'not known'
  const required: unknown[] = Array.isArray(schema.required) ? schema.required : []
  if (schema.properties === undefined) return typeof schema.type === 'string' ? schema.type : 'JSON'
  const names = Object.keys(Object(schema.properties)).map(name =>
    required.includes(name) ? name : `${name}?`,
  )
  return names.join(', ') || 'none'
}

function howItRuns({ kind, isEach, attempts, attemptMs, queue, actorType }: SourceView): string {
  const parts = [
    // The kinds `ask` and `start` have an `actorType`, and read as "asks stock" or "starts invoice".
    kind === 'child' ? 'as a child' : actorType !== undefined && `${kind}s ${actorType}`,
    attempts !== undefined && (attempts === 1 ? '1 attempt' : `up to ${formatCount(attempts)} attempts`),
    attemptMs !== undefined && `timeout ${formatDuration(attemptMs)}`,
    // The queue is `*` if a function of the input names it.
    queue !== undefined && (queue === '*' ? 'on a queue' : `on queue ${queue}`),
    isEach === true && 'for each item',
  ]
  return parts.filter(Boolean).join(', ') || 'as an activity'
}
