/** What needs an operator, such as failing calls, failed actors and dead letters, in groups with one cause each. */
import './problems.css'
import { useRef } from 'preact/hooks'
import { callsOf, membersOf } from '#actors/contract/decide-each.ts'
import type { ProblemView } from '#actors/contract/problems.ts'
import { checkpointProblemTexts } from '#runtime/core/views/checkpoint-problems.ts'
import { keptActorsText } from '#runtime/core/views/kept-actors.ts'
import { missingHistoryText } from '#runtime/core/views/missing-history.ts'
import { sourceAdvice, sourceText } from '#runtime/core/views/source-text.ts'
import { stuckGroupText } from '#runtime/core/views/stuck-group.ts'
import { call } from '../../api/client.ts'
import { useLoaded, useQuery } from '../../api/queries.ts'
import { Batches } from '../../batches/batches.tsx'
import { href, parameters, setParameters } from '../../links.ts'
import { Badge } from '../../ui/controls.tsx'
import { Icon } from '../../ui/icon.tsx'
import { TypeSelect } from '../../ui/select.tsx'
import { Empty, Loaded, Notice } from '../../ui/states.tsx'
import { Ago, formatCount, plural, Text } from '../../ui/text.tsx'
import { Card, View } from '../../ui/view.tsx'
import { FailStuckEvents } from '../settle.tsx'
import { UnservedQueues } from '../why.tsx'
import { ProblemDetails } from './details.tsx'
import { badgeOf, KINDS, type Kind } from './kinds.ts'
import { ActOnAll, isOfNotices } from './retry-all.tsx'

const COUNTED = { actor: 'Actors', call: 'Calls', 'dead letter': 'Letters' }
/** The paused calls of at most this many actors are counted, because each of those actors is read. */
const COUNTED_ACTORS_MAX = 1_000
const RECOUNT_MS = 10_000

export function ProblemsView() {
  const type = parameters.value.get('type') ?? undefined
  const query = useQuery('problems', { type }, { keepsPrevious: true })
  return (
    <View
      title="Problems"
      description="Grouped by type, activity and cause."
      actions={<TypeSelect value={type} onChange={type => setParameters({ type, open: undefined })} />}
    >
      <Loaded query={query}>
        {({
          problems,
          more,
          isPartial,
          queues,
          consumerGroups,
          sources,
          keptActors,
          missingHistories,
          checkpoints,
        }) => (
          <>
            <Totals problems={problems} />
            <Batches />
            {missingHistories && (
              <Notice tone="danger">
                In this cluster, <Text>{missingHistoryText(missingHistories)}</Text>.
              </Notice>
            )}
            {checkpointProblemTexts(checkpoints ?? []).map(text => (
              <Notice key={text} tone="danger">
                In this cluster, <Text>{text}</Text>.
              </Notice>
            ))}
            {queues && <UnservedQueues queues={queues} />}
            {sources?.map(source => (
              <Notice key={source.name} tone="danger">
                The source <Text>{sourceText(source)}</Text>: <Text>{sourceAdvice(source) ?? ''}</Text>.
              </Notice>
            ))}
            {consumerGroups?.map(group => (
              <Notice key={group.name} tone={group.isFull ? 'danger' : 'warning'}>
                The consumer group <Text>{stuckGroupText(group)}</Text>. The log of its consumers has the
                errors. {group.stuck && <FailStuckEvents group={group} />}
              </Notice>
            ))}
            {keptActors?.map(kept => (
              <Notice key={kept.example} tone="warning">
                <Text>{keptActorsText(kept)}</Text>
              </Notice>
            ))}
            {/* An empty list would say "No problems", so it is left out while one of the warnings above is shown. */}
            {((queues ?? consumerGroups ?? sources ?? keptActors ?? missingHistories ?? checkpoints) ===
              undefined ||
              problems.length > 0) && <Groups problems={problems} />}
            {(more > 0 || isPartial) && (
              <Notice tone="neutral">
                {more > 0
                  ? `${plural(more, 'smaller group')} not shown or counted.`
                  : 'Some counts may be too low.'}{' '}
                Choose a type to see more.
              </Notice>
            )}
          </>
        )}
      </Loaded>
    </View>
  )
}

/** Returns the text for the number of paused calls. A problem counts actors, of which each may have many such calls. */
function usePausedCalls(problems: readonly ProblemView[]): string {
  const paused = problems.filter(({ kind }) => kind === 'paused')
  const load = async (signal: AbortSignal) => {
    let [calls, read, unread] = [0, 0, 0]
    for (const { id, type, count } of paused) {
      const max = COUNTED_ACTORS_MAX - read
      const members = await membersOf(id, page => call('problemMembers', { ...page, type }, signal), max)
      calls += callsOf(members).length
      read += members.length
      if (members.length >= max) unread += Math.max(0, count - members.length)
    }
    return unread === 0 ? formatCount(calls) : `${formatCount(calls + unread)} or more`
  }
  const key = ['pausedCalls', paused.map(({ id, count, lastAt }) => [id, count, lastAt])]
  const { data = '…' } = useLoaded(key, load, { everyMs: RECOUNT_MS, keepsPrevious: true })
  return paused.length === 0 ? '0' : data
}

function Totals({ problems }: { problems: readonly ProblemView[] }) {
  const chosen = parameters.value.get('kind')
  const pausedCalls = usePausedCalls(problems)
  return (
    <div class="problem-totals">
      {Object.entries(KINDS).map(([kind, { title, tone, meaning }]) => {
        const total = problems.reduce((sum, problem) => sum + (problem.kind === kind ? problem.count : 0), 0)
        return (
          <button
            key={kind}
            type="button"
            class="card"
            data-tone={total === 0 ? 'neutral' : tone}
            aria-pressed={kind === chosen}
            onClick={() => setParameters({ kind: kind === chosen ? undefined : kind, open: undefined })}
          >
            <span>{title}</span>
            <strong>{kind === 'paused' ? pausedCalls : formatCount(total)}</strong>
            <span class="muted small">{meaning}</span>
          </button>
        )
      })}
    </div>
  )
}

function Groups({ problems }: { problems: readonly ProblemView[] }) {
  const kind = parameters.value.get('kind')
  // A group keeps its place while counts change, so that no button moves away under the pointer.
  const places = useRef(new Map<string, number>()).current
  for (const { id } of problems) if (!places.has(id)) places.set(id, places.size)
  const shown = problems
    .filter(problem => kind === null || problem.kind === kind)
    .sort((a, b) => places.get(a.id)! - places.get(b.id)!)
  // The first group is open by default. Closing a group sets `open` to `none`, which is the id of no group.
  const open = parameters.value.get('open') ?? shown[0]?.id
  if (shown.length === 0)
    return (
      <Card>
        <Empty
          title={`No ${KINDS[kind as Kind]?.title.toLowerCase() ?? 'problems'}`}
          icon="check"
          tone="success"
        >
          Failures appear here as they happen. To look at an actor, <a href={href.find()}>find it</a>.
        </Empty>
      </Card>
    )
  return (
    <ul class="card problems">
      {shown.map(problem => (
        <Group key={problem.id} problem={problem} isOpen={problem.id === open} />
      ))}
    </ul>
  )
}

function Group({ problem, isOpen }: { problem: ProblemView; isOpen: boolean }) {
  const { id, kind, type, activity, name, message, detail, count, firstAt, lastAt, example } = problem
  const { tone, unit } = KINDS[kind]
  return (
    <li class="problem" data-tone={tone}>
      <div class="problem-row">
        <button
          type="button"
          class="problem-cause"
          aria-expanded={isOpen}
          onClick={() => setParameters({ open: isOpen ? 'none' : id })}
        >
          <Icon name={isOpen ? 'down' : 'right'} />
          <span class="problem-message">
            <strong>
              <Text>{name}</Text>
            </strong>{' '}
            <Text>
              {message === undefined ? 'with different messages' : (example.error?.message ?? message)}
            </Text>
          </span>
          <span class="row muted">
            <Badge tone={tone}>{badgeOf(problem)}</Badge>
            <span class="mono">
              <Text>{type}</Text>
              {activity !== undefined && ' › '}
              <Text>{activity ?? ''}</Text>
            </span>
            {detail !== undefined && (
              <strong class="problem-detail">
                <Text>{detail}</Text>
              </strong>
            )}
          </span>
        </button>
        <dl class="problem-facts">
          <div>
            <dt>{isOfNotices(problem) ? 'Times' : COUNTED[unit]}</dt>
            <dd>
              <strong>{formatCount(count)}</strong>
            </dd>
          </div>
          <div>
            <dt>First</dt>
            <dd>
              <Ago at={firstAt} />
            </dd>
          </div>
          <div>
            <dt>Last</dt>
            <dd>
              <Ago at={lastAt} />
            </dd>
          </div>
        </dl>
        <ActOnAll problem={problem} />
      </div>
      {isOpen && <ProblemDetails problem={problem} />}
    </li>
  )
}
