/** Runs all checks on a finished simulation. */
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { pendingWorkAddresses } from '#test/support/pending-work-pages.ts'
import { checkCounters } from './counters.ts'
import type { Evidence, ShardEvidence } from './evidence.ts'
import { checkMoney } from './money.ts'
import { checkReplies } from './replies.ts'
import { checkFamilies, checkReminders } from './timers.ts'
import { checkResults, checkWork } from './work.ts'

/** Error codes that a dead letter may have: the actor is missing or refuses the event, and no sender waits for the error. */
const EXPECTED: ReadonlySet<string> = new Set(['NotFound', 'NotHandled', 'InvalidEvent'])

export function checkAll(evidence: Evidence): void {
  for (const shard of evidence.shards) checkRest(shard, evidence.fail)
  checkReplies(evidence)
  checkCounters(evidence)
  checkMoney(evidence)
  checkReminders(evidence)
  checkFamilies(evidence)
  for (const { durableModel } of evidence.shards) checkResults(durableModel, evidence.fail)
  checkWork(evidence)
  for (const shard of evidence.shards) checkReplay(shard, evidence)
}

/** No work, command or timer is pending, no dead letter is unexpected, and every listed actor was committed. */
function checkRest({ journal, durableModel }: ShardEvidence, fail: Evidence['fail']): void {
  const all = Number.MAX_SAFE_INTEGER
  const pendingWork = pendingWorkAddresses(journal)
  if (pendingWork.length > 0) fail(`at rest, these still owe work: ${pendingWork.join(', ')}`)
  if (journal.pending().length > 0) fail(`at rest, ${journal.pending().length} commands are pending`)
  for (const { command } of journal.waitingCommands(undefined, 1))
    fail(`at rest, ${command.commandId} still waits for ${command.target}`)
  for (const kind of ['timer', 'retry'] as const) {
    const due = journal.due(kind, Number.MAX_VALUE, all)
    if (due.length > 0) fail(`at rest, there is still a ${kind} of ${due[0]!.address}`)
  }
  for (const { command, error } of journal.deadLetters(undefined, all))
    if (!EXPECTED.has(error.code ?? '') && error.message !== 'boom' && command.commandId !== 'poison')
      fail(`${command.commandId} to ${command.target} became a dead letter: ${error.message}`)
  for (const { address } of journal.list({ limit: all }))
    if (!durableModel.records.has(address)) fail(`${address} is listed, and was never committed`)
}

/** Replaying the journal gives the stored records. */
function checkReplay({ journal, bindings }: ShardEvidence, { limits, fail }: Evidence): void {
  const { differences } = verifyJournal(journal, bindings, limits)
  for (const { actor, seq, what } of differences)
    fail(`folded again, ${actor} differs at entry ${seq}: ${what}`)
}
