/** The button that acts on all members of a problem, and what "Retry all" would do. */
import { signal } from '@preact/signals'
import type { ProblemMember, ProblemView } from '#actors/contract/problems.ts'
import { DOUBLE_CLICK, RETRY_ONE_BY_ONE } from '#actors/errors/double-click.ts'
import { isNotice, NOT_RETRIED } from '#actors/errors/notices.ts'
import { command } from '../../api/commands.ts'
import { ActionButton, confirm } from '../../ui/dialog.tsx'
import { plural, Text } from '../../ui/text.tsx'
import {
  bulkRunner,
  KEEP_OPEN,
  oneByOne,
  type ProblemScope,
  readMembers,
  Targets,
  useMayBatch,
} from '../bulk.tsx'
import { SettleAll } from '../settle.tsx'
import { CloseAll } from './in-doubt.tsx'
import { hasFailedTasks, isOfSchedules, KINDS, lacksWork } from './kinds.ts'
import { LETTERS_SHOWN_MAX, LetterLine } from './letter.tsx'
import { type Harmless, type PreviewProps, RetryPreview, retryOperation } from './retry-preview.tsx'

const TASK_EFFECT =
  'These workflows still run, and a failed background task cannot be resumed, so each is left as it is. Reset it to an entry before the failure, or cancel it.'

const TICKS_EFFECT =
  'A schedule skips or queues its ticks while an actor of it is active. Find out why that actor waits, or cancel it.'

const UNBEGUN_EFFECT =
  'These actors were already waiting when this work was added. Run "perdure batch upgrade" with --begin to start it, or with --dismiss to go on without it.'

export function RetryEffect({ problem, ...preview }: PreviewProps & { problem: ProblemView }) {
  if (isOfDoubleClicks(problem)) return <p class="muted">{RETRY_ONE_BY_ONE}</p>
  if (isOfNotices(problem)) return <p class="muted">{NOT_RETRIED}</p>
  if (isOfSchedules(problem)) return <p class="muted">{TICKS_EFFECT}</p>
  if (lacksWork(problem)) return <p class="muted">{UNBEGUN_EFFECT}</p>
  return (
    <>
      <p class="muted">{hasFailedTasks(problem) ? TASK_EFFECT : KINDS[problem.kind].effect}</p>
      {problem.kind === 'failed' && <RetryPreview {...preview} />}
    </>
  )
}

/** The button that suits the kind of a problem, if there is one. */
export function ActOnAll(scope: ProblemScope) {
  const { problem } = scope
  const mayBatch = useMayBatch()
  if (problem.kind === 'paused') return <SettleAll {...scope} />
  if (problem.kind === 'inDoubt') return <CloseAll {...scope} />
  if (isOfNotices(problem)) return <DropAll {...scope} />
  if (isOfDoubleClicks(problem) || isOfSchedules(problem) || lacksWork(problem)) return null
  return (
    <ActionButton verb="retry" icon="retry" run={() => retryAll(scope, mayBatch)}>
      Retry all
    </ActionButton>
  )
}

/**
 * Whether the problem consists of events that a machine has ignored as double clicks. Retrying a true double click
 * would make it take effect twice, so there is no "Retry all" for them.
 */
function isOfDoubleClicks({ kind, name }: ProblemView): boolean {
  return kind === 'deadLetter' && name === DOUBLE_CLICK
}

export function isOfNotices(problem: ProblemView): boolean {
  return problem.kind === 'deadLetter' && isNotice(problem)
}

function Letters({ members }: { members: readonly ProblemMember[] }) {
  return (
    <Targets
      targets={members}
      shownMax={LETTERS_SHOWN_MAX}
      noteOn={({ letter }) => <LetterLine id={letter!} />}
    />
  )
}

function DropAll(scope: ProblemScope) {
  const ask = async () => {
    const members = await readMembers(scope)
    const notices = plural(members.length, 'notice')
    const dropEach = oneByOne(members, `Dropped ${notices}.`, 'notice')
    confirm({
      title: `Drop ${notices}?`,
      body: (
        <>
          <p>The problem leaves the list, and no actor is changed. {KEEP_OPEN}</p>
          <Letters members={members} />
        </>
      ),
      action: 'Drop all',
      isDangerous: true,
      reason: 'optional',
      run: reason =>
        dropEach(({ address, letter }) =>
          command('dropDeadLetter', { address, id: letter!, reason: reason || undefined }),
        ),
    })
  }
  return (
    <ActionButton verb="dropDeadLetter" run={ask}>
      Drop all
    </ActionButton>
  )
}

async function retryAll(scope: ProblemScope, mayBatch: boolean): Promise<void> {
  const { problem } = scope
  const { id, kind, type, activity, name, detail } = problem
  const targets = (await readMembers(scope)).map(member => ({ ...member, isFailed: kind === 'failed' }))
  const counted = plural(targets.length, KINDS[kind].unit)
  const run = bulkRunner(targets, mayBatch, `Retried ${counted}.`, KINDS[kind].unit)
  const harmless: Harmless = signal()
  const subject = activity === undefined ? type : `${type} › ${activity}`
  confirm({
    title: `Retry ${counted}?`,
    body: (
      <>
        <p>
          These have{' '}
          <strong>
            <Text>{detail === undefined ? name : `${name} (${detail})`}</Text>
          </strong>{' '}
          in{' '}
          <code>
            <Text>{subject}</Text>
          </code>
          . {!mayBatch && KEEP_OPEN}
        </p>
        {kind === 'deadLetter' ? <Letters members={targets} /> : <Targets targets={targets} />}
        <RetryEffect problem={problem} actors={targets} harmless={harmless} />
      </>
    ),
    action: 'Retry',
    reason: 'optional',
    run: reason =>
      run(
        `Retry ${subject} after ${name}`,
        { query: { type, problem: id }, order: retryOperation(harmless) },
        reason,
      ),
  })
}
