/** "Retry all" of a problem: what it would do, and its button. */
import { signal } from '@preact/signals'
import { positionOf } from '#actors/contract/filled-page.js'
import type { ProblemMember, ProblemView } from '#actors/contract/problems.js'
import { DOUBLE_CLICK, RETRY_ONE_BY_ONE } from '#actors/errors/double-click.js'
import { call, newId } from '../../api/client.js'
import { useOwnTypes } from '../../api/runtime.js'
import { batchStarter } from '../../batches/batches.js'
import { Button } from '../../ui/controls.js'
import { confirm, toast } from '../../ui/dialog.js'
import { messageOf } from '../../ui/states.js'
import { formatCount, plural, Text } from '../../ui/text.js'
import { hasFailedTasks, isOfSchedules, KINDS, lacksWork } from './kinds.js'
import { type Harmless, RetryPreview, retryOperation } from './retry-preview.js'

const TASK_EFFECT =
  'These workflows still run, and a failed background task cannot be resumed, so each is left as it is. Reset it to an entry before the failure, or cancel it.'

const TICKS_EFFECT =
  'A schedule skips or queues its ticks while an actor of it is active. Find out why that actor waits, or cancel it.'

const UNBEGUN_EFFECT =
  'These actors were already waiting when this work was added. Run "perdure batch upgrade" with --begin to start it, or with --dismiss to go on without it.'

export function RetryEffect({
  problem,
  ...preview
}: {
  problem: ProblemView
  actorsMax?: number
  harmless?: Harmless
}) {
  const { id, type } = problem
  if (isOfDoubleClicks(problem)) return <p class="muted">{RETRY_ONE_BY_ONE}</p>
  if (isOfSchedules(problem)) return <p class="muted">{TICKS_EFFECT}</p>
  if (lacksWork(problem)) return <p class="muted">{UNBEGUN_EFFECT}</p>
  return (
    <>
      <p class="muted">{hasFailedTasks(problem) ? TASK_EFFECT : KINDS[problem.kind].effect}</p>
      {problem.kind === 'failed' && (
        <RetryPreview
          id={id}
          pageOf={(page, abort) => call('problemMembers', { id, type, ...page }, abort)}
          {...preview}
        />
      )}
    </>
  )
}

export function RetryAll({ problem }: { problem: ProblemView }) {
  // A batch is an actor of this type, so a caller who is limited to other types may not start one.
  const isBatch = useOwnTypes()?.includes('perdure:batch') ?? true
  if (isOfDoubleClicks(problem)) return null
  return (
    <Button verb="retry" icon="retry" onClick={() => retryAll(problem, isBatch)}>
      Retry all
    </Button>
  )
}

/**
 * Whether the problem consists of events that a machine has ignored as double clicks. Retrying a true double click
 * would make it take effect twice, so there is no "Retry all" for them.
 */
function isOfDoubleClicks({ kind, name }: ProblemView): boolean {
  return kind === 'deadLetter' && name === DOUBLE_CLICK
}

function retryAll(problem: ProblemView, isBatch: boolean): void {
  const { id, kind, type, activity, name, detail, count } = problem
  const { unit } = KINDS[kind]
  const start = batchStarter()
  const commandId = newId()
  const harmless: Harmless = signal()
  const subject = activity === undefined ? type : `${type} › ${activity}`
  confirm({
    title: `Retry ${plural(count, unit)}?`,
    body: (
      <>
        <p>
          All with{' '}
          <strong>
            <Text>{detail === undefined ? name : `${name} (${detail})`}</Text>
          </strong>{' '}
          in{' '}
          <code>
            <Text>{subject}</Text>
          </code>
          .
        </p>
        <RetryEffect problem={problem} harmless={harmless} />
        {!isBatch && <p>You may not start batches, so this page retries them one by one. Keep it open.</p>}
      </>
    ),
    action: 'Retry',
    reason: 'optional',
    run: reason =>
      !isBatch
        ? retryEach(problem, commandId, reason || undefined, harmless.value)
        : start(
            `Retry ${subject} after ${name}`,
            count,
            { query: { type, problem: id }, order: retryOperation(harmless) },
            reason,
          ),
  })
}

/**
 * Retries a problem's members one by one, for a caller who may start no batch. All members are read first, since a dead
 * letter that fails again becomes a new one.
 */
async function retryEach(
  { id, type, kind }: ProblemView,
  commandId: string,
  reason: string | undefined,
  harmless: Harmless['value'],
): Promise<void> {
  const members: ProblemMember[] = []
  for (;;) {
    const last = members.at(-1)
    const page = await call('problemMembers', { id, type, after: last && positionOf(last) })
    if (page.length === 0) break
    members.push(...page)
  }
  const failures: unknown[] = []
  for (const { address, letter } of members)
    try {
      if (letter === undefined)
        await call('retry', { address, commandId, reason, harmless, resume: kind === 'failed' || undefined })
      else await call('retryDeadLetter', { id: letter, reason })
    } catch (error) {
      failures.push(error)
    }
  const retried = `Retried ${plural(members.length - failures.length, KINDS[kind].unit)}.`
  if (failures.length > 0)
    throw new Error(`${retried} Left ${formatCount(failures.length)}: ${messageOf(failures[0])}`)
  toast(retried)
}
