/** What needs an operator: retrying activities, failed actors and dead letters, in groups with one cause each. */
import './problems.css'
import { useRef } from 'preact/hooks'
import type { ProblemView } from '../../../../../actors/contract/problems.js'
import { useQuery } from '../../api/queries.js'
import { Batches, batchStarter } from '../../batches/batches.js'
import { href, parameters, setParameters } from '../../links.js'
import { Badge, Button } from '../../ui/controls.js'
import { confirm } from '../../ui/dialog.js'
import { Icon } from '../../ui/icon.js'
import { TypeSelect } from '../../ui/select.js'
import { Empty, Loaded, Notice } from '../../ui/states.js'
import { Ago, formatCount, plural, Text } from '../../ui/text.js'
import { Card, View } from '../../ui/view.js'
import { UnservedQueues } from '../why.js'
import { ProblemDetails } from './details.js'
import { RetryPreview } from './retry-preview.js'

const KINDS = {
  retrying: {
    title: 'Retrying activities',
    badge: 'Retrying',
    tone: 'warning',
    unit: 'actor',
    meaning: 'Failed, and will be tried again',
    effect:
      'The next attempt of each starts now, without waiting for its backoff. It counts toward the limit of attempts.',
  },
  failed: {
    title: 'Failed actors',
    badge: 'Failed',
    tone: 'danger',
    unit: 'actor',
    meaning: 'Ended with an error, or lost a task',
    effect:
      'Each continues where it failed: the activity that failed runs again under its idempotency key, and nothing that succeeded is repeated. An actor is left as it is if it did more after the failure, such as a refund.',
  },
  deadLetter: {
    title: 'Dead letters',
    badge: 'Dead letter',
    tone: 'danger',
    unit: 'dead letter',
    meaning: 'Could not be applied',
    effect: 'Each is applied to its actor again, oldest first. Those that fail again remain dead letters.',
  },
} as const

type Kind = keyof typeof KINDS

/** As `BACKGROUND_TASK` in actors/model/problem.ts, which a browser cannot load. */
const hasFailedTasks = ({ kind, activity }: ProblemView) => kind === 'failed' && activity === '(task)'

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
        {({ problems, more, isPartial, queues }) => (
          <>
            <Totals problems={problems} />
            <Batches />
            {queues && <UnservedQueues queues={queues} />}
            {(queues === undefined || problems.length > 0) && <Groups problems={problems} />}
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

function Totals({ problems }: { problems: readonly ProblemView[] }) {
  const chosen = parameters.value.get('kind')
  return (
    <div class="problem-totals">
      {Object.entries(KINDS).map(([kind, { title, tone, meaning }]) => {
        const total = problems.reduce((sum, one) => sum + (one.kind === kind ? one.count : 0), 0)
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
            <strong>{formatCount(total)}</strong>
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
    .filter(one => kind === null || one.kind === kind)
    .sort((one, other) => places.get(one.id)! - places.get(other.id)!)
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
  const { id, kind, type, activity, name, message, count, firstAt, lastAt, example } = problem
  const { badge, tone, unit } = KINDS[kind]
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
            <Badge tone={tone}>{hasFailedTasks(problem) ? 'Task failed, still running' : badge}</Badge>
            <span class="mono">
              <Text>{type}</Text>
              {activity !== undefined && ' › '}
              <Text>{activity ?? ''}</Text>
            </span>
          </span>
        </button>
        <dl class="problem-facts">
          <div>
            <dt>{unit === 'actor' ? 'Actors' : 'Letters'}</dt>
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
        <Button verb="retry" icon="retry" onClick={() => retryAll(problem)}>
          Retry all
        </Button>
      </div>
      {isOpen && <ProblemDetails problem={problem} />}
    </li>
  )
}

const TASK_EFFECT =
  'These workflows still run, and a failed background task cannot be resumed, so each is left as it is. Reset it to an entry before the failure, or cancel it.'

function retryAll(problem: ProblemView): void {
  const { id, kind, type, activity, name, count } = problem
  const { unit, effect } = KINDS[kind]
  const start = batchStarter()
  const subject = activity === undefined ? type : `${type} › ${activity}`
  confirm({
    title: `Retry ${plural(count, unit)}?`,
    body: (
      <>
        <p>
          All with{' '}
          <strong>
            <Text>{name}</Text>
          </strong>{' '}
          in{' '}
          <code>
            <Text>{subject}</Text>
          </code>
          .
        </p>
        <p class="muted">{hasFailedTasks(problem) ? TASK_EFFECT : effect}</p>
        {kind === 'failed' && <RetryPreview problem={id} />}
      </>
    ),
    action: 'Retry',
    reason: 'optional',
    run: reason =>
      start(
        `Retry ${subject} after ${name}`,
        count,
        { query: { type, problem: id }, order: { retry: true } },
        reason,
      ),
  })
}
