/** The view System: load over time, the findings of `doctor`, and the tables of tables.tsx. */

import { STORED_NAME } from '#actors/model/stored-names.ts'
import { serverTime } from '../../api/clock.ts'
import './system.css'
import { useState } from 'preact/hooks'
import type { Finding, LoadView, SystemView as System } from '#actors/contract/system.ts'
import { call } from '../../api/client.ts'
import { useLoaded, useQuery } from '../../api/queries.ts'
import { Badge, Button } from '../../ui/controls.tsx'
import { Figures } from '../../ui/figures.tsx'
import { Loaded, Notice } from '../../ui/states.tsx'
import { Ago, formatCount, formatDuration, plural, Text } from '../../ui/text.tsx'
import { Card, View } from '../../ui/view.tsx'
import { Plot } from './plot.tsx'
import { Cluster, Groups, Queues, Schedules, Sources } from './tables.tsx'

export function SystemView() {
  const query = useQuery('system', {}, { everyMs: 3_000 })
  const doctor = useDoctor()
  const critical = doctor.query.data?.findings.filter(finding => finding.verdict === 'bad') ?? []
  return (
    <View title="System" description="Load, queues, schedules and health checks.">
      {critical.length > 0 && (
        <Notice tone="danger">
          Doctor found critical problems with <Text>{critical.map(finding => finding.about).join(', ')}</Text>
          . Its advice is at the end of this page.
        </Notice>
      )}
      <Loaded query={query}>
        {system => (
          <>
            {system.notices.map(notice => (
              <Notice key={notice} tone={system.cluster === undefined ? 'neutral' : 'warning'}>
                <Text>{notice}</Text>
              </Notice>
            ))}
            {system.load && <Load system={system} load={system.load} />}
            {system.cluster && <Cluster {...system.cluster} />}
            {system.queues && <Queues queues={system.queues} />}
            {/* The response has a `position` only if all shards have responded. */}
            <Schedules schedules={system.schedules} isComplete={system.position !== undefined} />
            {system.sources && <Sources sources={system.sources} />}
            <Groups groups={system.groups} isComplete={system.position !== undefined} />
          </>
        )}
      </Loaded>
      {(query.isLoaded || query.error !== undefined) && <Doctor {...doctor} />}
    </View>
  )
}

const digits = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 3 })
const formatLatency = (ms: number) => (ms < 1_000 ? `${digits.format(ms)}ms` : formatDuration(ms))

function Load({ system, load: { since, periodMs, samples } }: { system: System; load: LoadView }) {
  // `samples` leaves out the periods without a commit. `starts` lists all completed periods, so that such a period gets
  // a rate of 0 and a gap in the latencies.
  const [first, end] = [Math.floor(since / periodMs), Math.floor(system.at / periodMs)]
  const starts = Array.from({ length: Math.max(0, end - first) }, (_, index) => (first + index) * periodMs)
  const byStart = new Map(samples.map(sample => [sample.at, sample]))
  const rates = (field: 'commands' | 'failures') =>
    starts.map(at => ((byStart.get(at)?.[field] ?? 0) * 1_000) / periodMs)
  const latencies = (field: 'p50Ms' | 'p99Ms') => starts.map(at => byStart.get(at)?.[field] ?? null)
  const [commands, p99] = [rates('commands'), latencies('p99Ms')]
  const orDash = (value: number | null | undefined, format: (value: number) => string) =>
    value === null || value === undefined ? '–' : format(value)
  const times = starts.map(at => at + periodMs)
  const measuring = starts.length === 0 && <p class="muted plot">The first values come in a few seconds.</p>
  return (
    <>
      <Figures
        figures={[
          { label: 'Commands per second', value: orDash(commands.at(-1), digits.format) },
          { label: 'Commit latency, p99', value: orDash(p99.at(-1), formatLatency) },
          { label: 'Commands waiting', value: orDash(system.commandsWaiting, formatCount) },
          { label: 'Activities running', value: orDash(system.activitiesRunning, formatCount) },
        ]}
      />
      <div class="system-plots">
        <Card title="Throughput" actions={<span class="muted small">per second</span>}>
          {measuring || (
            <Plot
              label="Commands and failures per second over time"
              times={times}
              format={digits.format}
              series={[
                { label: 'Commands', color: '--info', area: '--info-soft', values: commands },
                { label: 'Failures', color: '--danger', values: rates('failures') },
              ]}
            />
          )}
        </Card>
        <Card
          title="Commit latency"
          actions={<span class="muted small">from a transition until it is durable</span>}
        >
          {measuring || (
            <Plot
              label="Commit latency over time"
              times={times}
              format={formatLatency}
              series={[
                { label: 'Median', color: '--info', values: latencies('p50Ms') },
                { label: 'p99', color: '--muted', values: p99 },
              ]}
            />
          )}
        </Card>
      </div>
    </>
  )
}

const VERDICTS = {
  bad: { label: 'Critical', tone: 'danger' },
  [STORED_NAME.warning]: { label: 'Warning', tone: 'warning' },
  note: { label: 'Note', tone: 'neutral' },
  good: { label: 'Passed', tone: 'success' },
} as const

/**
 * Runs the checks of `doctor`. They ask every server and member, so they run only when the view is opened and on
 * request.
 */
function useDoctor() {
  const [askedAt, setAskedAt] = useState(Date.now)
  const options = { everyMs: false, keepsPrevious: true } as const
  const check = async (signal: AbortSignal) => ({
    findings: await call('doctor', {}, signal),
    at: serverTime(),
  })
  return { query: useLoaded(['doctor', askedAt], check, options), ask: () => setAskedAt(Date.now()) }
}

function Doctor({ query, ask }: ReturnType<typeof useDoctor>) {
  const again = (
    <>
      {query.data && (
        <span class="muted small">
          Checked <Ago at={query.data.at} />
        </span>
      )}
      <Button isSmall icon="retry" isPending={query.isPrevious && query.error === undefined} onClick={ask}>
        Check again
      </Button>
    </>
  )
  return (
    <Card title="Doctor" isFlush actions={again}>
      <Loaded query={query}>
        {({ findings }) => {
          const having = (verdict: Finding['verdict']) =>
            findings.filter(finding => finding.verdict === verdict)
          return (
            <div class="findings">
              {[...having('bad'), ...having(STORED_NAME.warning), ...having('note')].map(findingRow)}
              <details>
                <summary>{plural(having('good').length, 'check')} passed</summary>
                {having('good').map(findingRow)}
              </details>
            </div>
          )
        }}
      </Loaded>
    </Card>
  )
}

function findingRow({ about, verdict, found, advice }: Finding, index: number) {
  return (
    <div key={index} class="finding">
      <Badge tone={VERDICTS[verdict].tone}>{VERDICTS[verdict].label}</Badge>
      <div>
        <strong>
          <Text>{`${about.charAt(0).toUpperCase()}${about.slice(1)}`}</Text>
        </strong>
        : <Text>{found}</Text>
        {advice !== undefined && verdict !== 'good' && (
          <div class="muted">
            {/* The advice quotes commands, as in 'perdure run'. The split puts them at the odd indexes. */}
            {advice.split(/'(perdure [^']*)'/).map((part, at) =>
              at % 2 === 0 ? (
                <Text key={at}>{part}</Text>
              ) : (
                <code key={at}>
                  <Text>{part}</Text>
                </code>
              ),
            )}
          </div>
        )}
      </div>
    </div>
  )
}
