/** One group of problems, opened: an example with its stack, and the members, a page at a time. */

import { useState } from 'preact/hooks'
import { positionOf } from '#actors/contract/filled-page.ts'
import type { ProblemMember, ProblemView } from '#actors/contract/problems.ts'
import { SOURCE_PREFIX } from '#actors/model/source.ts'
import { command, toastHeld } from '../../api/commands.ts'
import { useQuery } from '../../api/queries.ts'
import { href } from '../../links.ts'
import { Button } from '../../ui/controls.tsx'
import { ActionButton, confirm, toast } from '../../ui/dialog.tsx'
import { Loaded } from '../../ui/states.tsx'
import { ActorLink, Ago, addressText, Countdown, Text } from '../../ui/text.tsx'
import { ErrorDetails } from '../../ui/values.tsx'
import { type Column, Table } from '../../ui/view.tsx'
import { applyOperation } from '../bulk.tsx'
import { SettleAll, settleCall } from '../settle.tsx'
import { CallFacts, CloseCall, outcomeText } from './in-doubt.tsx'
import { Letter, LetterLine } from './letter.tsx'
import { isOfNotices, RetryEffect } from './retry-all.tsx'

const PAGE_ROWS = 5
const TIME_TITLES: Readonly<Record<string, string>> = { paused: 'Paused', inDoubt: 'Ended' }

export function ProblemDetails({ problem }: { problem: ProblemView }) {
  const { address, error, letter } = problem.example
  const cannotBeRetried = problem.kind === 'paused' || problem.kind === 'inDoubt' || isOfNotices(problem)
  return (
    <div class="problem-details">
      <div class="stack">
        <h2>
          Latest: <ActorLink address={address} />
        </h2>
        {error === undefined ? (
          <p class="muted">Its error is not recorded here. Open the actor to see its history.</p>
        ) : (
          <ErrorDetails error={error} stack={error.stack} />
        )}
        {problem.kind === 'deadLetter' && <Letter id={letter!} />}
        <CallFacts member={problem.example} />
      </div>
      <div class="stack">
        <Members problem={problem} />
        {/* A message that a source could not route is a dead letter of no actor, so Find has nothing to list. */}
        {`${problem.type}/` !== SOURCE_PREFIX && (
          <p>
            <a href={href.find({ type: problem.type, problem: problem.id })}>Open in Find</a>
          </p>
        )}
        <h2>{cannotBeRetried ? 'What to do' : 'If you retry all'}</h2>
        <RetryEffect problem={problem} actors={problem} />
        {problem.kind === 'retrying' && (
          <p>
            <SettleAll problem={problem} />
          </p>
        )}
      </div>
    </div>
  )
}

function Members({ problem }: { problem: ProblemView }) {
  const { id, type, kind, activity = '', count, example } = problem
  // For each page before the present one, the position of its last member. "Previous" removes the last position.
  const [positions, setPositions] = useState<readonly string[]>([])
  const query = useQuery(
    'problemMembers',
    {
      id,
      type,
      after: positions.at(-1),
      limit: PAGE_ROWS + 1,
      withCalls: true,
    },
    { keepsPrevious: true },
  )
  const columns: (Column<ProblemMember> | false)[] = [
    {
      title: 'Actor',
      cell: ({ address, error, letter }) => (
        <>
          <ActorLink address={address} />
          {kind === 'deadLetter' && <LetterLine id={letter!} />}
          {error !== undefined && error.message !== example.error?.message && (
            <span class="problem-message small muted">
              <Text>{error.message}</Text>
            </span>
          )}
        </>
      ),
    },
    kind !== 'retrying' && {
      title: TIME_TITLES[kind] ?? 'Failed',
      isMinor: kind === 'deadLetter',
      cell: ({ at }) => <Ago at={at} />,
    },
    kind === 'retrying' && {
      title: 'Attempt',
      isNumber: true,
      isMinor: true,
      cell: ({ attempt }) => attempt,
    },
    kind === 'retrying' && {
      title: 'Next attempt',
      cell: ({ dueAt }) => (dueAt === undefined ? 'running' : <Countdown to={dueAt} />),
    },
    kind === 'paused' && { title: 'Calls', isNumber: true, cell: ({ calls = [] }) => calls.length },
    kind === 'paused' && {
      title: 'Actions',
      isNumber: true,
      cell: ({ address, calls: [first] = [] }) =>
        first && (
          <Button isSmall verb="settle" onClick={() => settleCall(address, activity, first)}>
            Settle
          </Button>
        ),
    },
    kind === 'inDoubt' && { title: 'Outcome', cell: outcomeText },
    kind === 'inDoubt' && { title: 'Actions', isNumber: true, cell: member => <CloseCall member={member} /> },
    kind !== 'failed' &&
      kind !== 'inDoubt' &&
      kind !== 'paused' && {
        title: 'Actions',
        isNumber: true,
        cell: member => (
          <span class="problem-actions">
            {member.letter !== undefined && (
              <Button isSmall variant="quiet" verb="dropDeadLetter" onClick={() => drop(member)}>
                Drop
              </Button>
            )}
            {!isOfNotices(problem) && (
              <ActionButton
                isSmall
                verb={member.letter ? 'retryDeadLetter' : 'retry'}
                run={() => retry(member)}
              >
                Retry now
              </ActionButton>
            )}
          </span>
        ),
      },
  ]
  return (
    <div class="stack">
      <Loaded query={query}>
        {members => (
          <div class="card">
            <Table
              label="Affected actors"
              columns={columns.filter(column => column !== false)}
              rows={members.slice(0, PAGE_ROWS)}
              rowKey={positionOf}
            />
            {(count > PAGE_ROWS || positions.length > 0) && (
              <div class="pager">
                <Button
                  isSmall
                  disabled={positions.length === 0}
                  onClick={() => setPositions(positions.slice(0, -1))}
                >
                  Previous
                </Button>
                <Button
                  isSmall
                  disabled={members.length <= PAGE_ROWS}
                  onClick={() =>
                    // While a page loads, `members` is still the previous page, so a click is ignored.
                    query.isPrevious || setPositions([...positions, positionOf(members[PAGE_ROWS - 1]!)])
                  }
                >
                  Next
                </Button>
              </div>
            )}
          </div>
        )}
      </Loaded>
    </div>
  )
}

async function retry(member: ProblemMember): Promise<void> {
  const isHeld = (await applyOperation(member, { retry: true }, undefined)) === false
  if (isHeld) toastHeld('The dead letter')
  else toast(`Retried ${addressText(member.address)}.`)
}

function drop({ address, letter }: ProblemMember): void {
  confirm({
    title: `Drop this dead letter of ${addressText(address)}?`,
    body: (
      <>
        <Letter id={letter!} />
        <p>Its command will never be applied. This cannot be undone.</p>
      </>
    ),
    action: 'Drop',
    isDangerous: true,
    reason: 'optional',
    run: reason => command('dropDeadLetter', { address, id: letter!, reason: reason || undefined }),
    done: 'The dead letter is dropped.',
  })
}
