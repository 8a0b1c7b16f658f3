/** The view of one actor. The link holds the selected entry (`seq`) and its row (`row`). */
import './actor.css'
import { useEffect, useMemo, useState } from 'preact/hooks'
import type { ChartState, DefinitionView } from '#actors/contract/definition.ts'
import type { TimelineRow } from '#actors/contract/timeline.ts'
import type { ActorView as Actor } from '#actors/contract/views.ts'
import { parentOf, rootOf, typeOf } from '#actors/model/address.ts'
import { call } from '../../api/client.ts'
import { useActor, useChanges, useLoaded } from '../../api/queries.ts'
import { Chart, statePaths } from '../../chart/chart.tsx'
import { href, parameters, setParameters } from '../../links.ts'
import { Badge, Button, StatusBadge } from '../../ui/controls.tsx'
import { Copy } from '../../ui/export.tsx'
import { Empty, Loaded } from '../../ui/states.tsx'
import { ActorLink, Ago, addressText, formatCount, plural, stateText, Text } from '../../ui/text.tsx'
import { Json } from '../../ui/values.tsx'
import { Card, View } from '../../ui/view.tsx'
import { StartLike } from '../start.tsx'
import { WhyLine } from '../why.tsx'
import { Approvals, agentIn, Conversation, isShownOfAgent, Usage } from './agent.tsx'
import { EntryCard, Section, StateOf, usePast } from './entry.tsx'
import { InspectLink } from './inspect-link.tsx'
import { Operations } from './operations.tsx'
import { indexAt, trailOf, underOwnStates } from './rows.ts'
import { type Draft, SendDialog, takenEvents } from './send.tsx'
import { CallsInDoubt, Name, Status } from './status.tsx'
import { TimelineCard } from './timeline.tsx'
import { useTimeline } from './use-timeline.ts'

export function ActorView({ address }: { address: string }) {
  const isValid = isAddress(address)
  const query = useActor(address, isValid)
  useChanges(isValid ? address : undefined)
  // The key discards all that the page holds of an actor once another one has its address.
  if (query.data !== undefined)
    return <Loaded query={query}>{actor => <Existing key={actor!.incarnation} actor={actor!} />}</Loaded>
  const missing = (
    <Card>
      <Empty title="There is no such actor">
        It was never started, or it was erased or removed by retention.{' '}
        <a href={href.find()}>Find an actor</a> by its key or its attributes.
      </Empty>
    </Card>
  )
  return (
    <View title={isValid ? addressText(address) : 'Not found'}>
      {isValid ? <Loaded query={query}>{() => missing}</Loaded> : missing}
    </View>
  )
}

function isAddress(text: string): boolean {
  try {
    // `addressText` is called only because it throws for invalid percent-encoding.
    return /^[^/]+(\/[^/]+)+$/.test(text) && addressText(text) !== ''
  } catch {
    return false
  }
}

/**
 * Loads the actor's definition. The chart of a workflow is loaded again when the run reaches an inline step that it
 * lacks.
 */
function useDefinition({ id: address, version, pending }: Actor): DefinitionView | undefined {
  const describe = (signal: AbortSignal) =>
    call('definition', { type: typeOf(address), ofActor: address }, signal)
  const { data, refetch } = useLoaded([`definition ${version} ${address}`], describe, { everyMs: 30_000 })
  // The chart of a workflow has a child for each known step. `missing` is a pending step that is not among them.
  const steps = data?.kind === 'workflow' ? data.chart?.children : undefined
  const missing = pending?.find(({ src }) => steps?.every(({ key }) => key !== src))?.src
  useEffect(() => {
    if (missing !== undefined) refetch()
  }, [missing])
  return data
}

function Existing({ actor }: { actor: Actor }) {
  const { id: address, status, quarantine } = actor
  // `seq` is the entry that the link selects. Without one, the view shows the actor's current state.
  const given = Number(parameters.value.get('seq'))
  const seq = Number.isSafeInteger(given) && given >= 1 ? Math.min(given, actor.seq) : undefined
  const agent = agentIn(actor)
  const loaded = useTimeline(address, actor.seq, seq)
  const all = loaded.timeline?.rows
  const rows = useMemo(() => underOwnStates((agent ? all?.filter(isShownOfAgent) : all) ?? []), [all])
  // `selected` is an index into `rows`, or -1 if no row is selected.
  const selected = seq === undefined ? -1 : indexAt(rows, seq, parameters.value.get('row') ?? undefined)
  const definition = useDefinition(actor)
  const [draft, setDraft] = useState<Draft>()
  const isRunning = status === 'active' && quarantine === undefined
  const events = isRunning && agent === undefined ? takenEvents(actor, definition) : []
  const actions = (
    <>
      {isRunning && (
        <Button verb="send" icon="arrow" onClick={() => setDraft({})}>
          Send event
        </Button>
      )}
      <StartLike actor={actor} />
      <InspectLink address={address} />
      <Operations actor={actor} newest={definition?.versions[0]} />
    </>
  )
  return (
    <View title={addressText(address)} {...headingOf(actor)} actions={actions}>
      <Status actor={actor} summary={<WhyLine actor={actor} />} rows={rows} events={events} onSend={setDraft}>
        <CallsInDoubt address={address} />
        {agent && <Approvals actor={actor} agent={agent} onSend={setDraft} />}
      </Status>
      <div class="actor">
        <div class="actor-main">
          {agent && <Conversation actor={actor} agent={agent} />}
          <TimelineCard loaded={loaded} rows={rows} selected={selected} onSelect={select} />
        </div>
        <div class="actor-side">
          {seq !== undefined && (
            <EntryCard
              actor={actor}
              seq={seq}
              row={rows[selected]}
              isAgent={agent !== undefined}
              isWorkflow={agent !== undefined || definition?.kind === 'workflow'}
            />
          )}
          {seq === undefined && agent && <Usage agent={agent} />}
          {seq === undefined && <StateCard actor={actor} rows={rows} depth={agent ? 0 : 1} />}
        </div>
        {(definition?.kind === 'machine' || definition?.kind === 'agent') &&
          Boolean(definition.chart?.children.length) && (
            <ChartCard actor={actor} chart={definition.chart!} rows={rows} seq={seq} />
          )}
      </div>
      {draft && <SendDialog {...{ actor, definition, draft }} onClose={() => setDraft(undefined)} />}
    </View>
  )
}

function select(seq: number, { key }: TimelineRow): void {
  setParameters({ seq, row: key })
}

interface Shown {
  readonly actor: Actor
  readonly rows: readonly TimelineRow[]
}

function StateCard({ actor, rows, depth }: Shown & { depth: number }) {
  const input = rows.findLast(({ kind, name }) => kind === 'event' && name === 'start')?.input
  return (
    <Card title="State" isFlush>
      <div class="entry-section">
        <StateOf actor={actor} depth={depth} />
      </div>
      {input !== undefined && (
        <Section title="Started with">
          <Json value={input} depth={1} />
        </Section>
      )}
      <p class="entry-section muted">
        Select a row of the timeline to see the state then, and to reset or fork.
      </p>
    </Card>
  )
}

function ChartCard({ actor, chart, rows, seq }: Shown & { chart: ChartState; seq: number | undefined }) {
  const then = usePast(actor, seq).data
  const trail = useMemo(() => trailOf(rows, seq ?? Number.POSITIVE_INFINITY), [rows, seq])
  // `then` is the state after the selected entry. While that is not available, the timeline's last states stand in.
  const active = seq === undefined || then ? statePaths((then ?? actor).value) : trail.at(-1)
  return (
    <Card title={seq === undefined ? 'Chart' : `Chart after entry ${formatCount(seq)}`} isFlush>
      <Chart chart={chart} label={`Chart of ${typeOf(actor.id)}`} active={active} trail={trail} />
    </Card>
  )
}

function headingOf({ id, value, status, version, seq, at, pending, quarantine, startedBy }: Actor) {
  const type = typeOf(id)
  const parent = parentOf(id)
  const state = stateText(value)
  return {
    above: (
      <span class="actor-facts">
        <a href={href.type(type)}>
          <Text>{type}</Text>
        </a>
        {(parent ?? startedBy) !== undefined && (
          <span>
            {parent === undefined ? 'Started by' : 'Child of'} <ActorLink address={(parent ?? startedBy)!} />
          </span>
        )}
      </span>
    ),
    badges: (
      <>
        <Copy what="the id" text={() => id} />
        <StatusBadge status={status} />
        {quarantine &&
          (quarantine.error ? (
            <Badge tone="danger">Suspended</Badge>
          ) : (
            <Badge tone="warning">Quarantined</Badge>
          ))}
        {pending?.some(work => work.state === 'paused') && <Badge tone="danger">Call paused</Badge>}
        {pending?.some(
          work => work.error !== undefined && work.state !== 'parked' && work.state !== 'paused',
        ) && <Badge tone="warning">Retrying</Badge>}
      </>
    ),
    description: (
      <span class="actor-facts">
        {state !== '' && state !== status && (
          <span>
            In <Name>{state}</Name>
          </span>
        )}
        <Text>{`Version ${version}`}</Text>
        <span>{plural(seq, 'entry', 'entries')}</span>
        <span>
          Changed <Ago at={at} />
        </span>
        <a href={href.audit({ actor: rootOf(id) })}>Audit log</a>
      </span>
    ),
  }
}
