/** Finds the calls that need an operator, because they are stuck or paused, and limits how often they are reported. */

import type { ErrorValue } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { Command, InvocationToken } from '#actors/model/command.ts'
import { causeOf, FAMILY_MESSAGES_MAX, familyOf } from '#actors/model/problem.ts'
import { type Invocation, invocationIn, seenCallOf, type Task, taskAt } from '#actors/model/record.ts'
import { STUCK_MS, settleCommandLine } from '#actors/model/settlement.ts'
import { BoundedMap } from '#actors/util/bounded-map.ts'
import type { Extension } from '../commit/extension.ts'
import type { FailureReport } from '../commit/failure-report.ts'
import type { OpenCommit } from '../commit/open-commit.ts'
import { type ActorWork, policyOf } from '../step/calls/crash-counts.ts'

const QUIET_MS = 3_600_000
const FAMILIES_MAX = 1_000
/** How many failed attempts of an outage are logged one by one. */
const FIRST_ATTEMPTS_LOGGED = 10

const MESSAGES = {
  stuck: 'a call is stuck: it still fails after 15 minutes. Fix the cause, or settle it',
  paused:
    'a call is paused: check whether it has taken effect, and settle it. If it moves no money or goods, give it the option harmless: true',
}

/**
 * Whether a call has been failing for `STUCK_MS`, and has neither a deadline nor a limit of attempts that would end it.
 * A single failure does not count, however long its attempt took.
 */
export function isStuckCall(actor: ActorWork, invocation: Invocation, task: Task, now: number): boolean {
  // `task.attempt` is the attempt that runs or comes next, so 3 means two failures. `keySince` is when the first
  // attempt began, if the start of the invocation cannot stand for that.
  if (task.attempt <= 2 || now - (task.keySince ?? invocation.startedAt) < STUCK_MS) return false
  const policy = policyOf(actor, invocation)
  if (policy === undefined || Number.isFinite(invocation.deadlineAt)) return false
  return !Number.isFinite(policy.attempts)
}

/** Reports the call that the command has paused, if any. */
export function reportIfPaused(command: Command, seq: number | undefined, open: OpenCommit): void {
  if (command.kind !== 'operator' || command.order.type !== 'pauseCall') return
  // A call that waits for its first lookup needs no operator yet.
  if (!Number.isFinite(command.order.lookupAt)) addReport('paused', command.order.token, open, seq)
}

export const stuckCalls: Extension = {
  committed({ entries }, open) {
    // An attempt that fails and is retried adds a failure report, so most commits need not be searched.
    if (open.failures.length === 0) return
    for (const { command, seq } of entries)
      if (command.kind === 'result' && command.outcome.status === 'error')
        addReport('stuck', command.token, open, seq, command.outcome.stack)
  },
}

function addReport(
  kind: keyof typeof MESSAGES,
  token: InvocationToken,
  open: OpenCommit,
  seq?: number,
  stack?: string,
): void {
  const { actor: address, attempt } = token
  const actor = open.instances.get(address)
  const invocation = actor && invocationIn(actor.record.invocations, token)
  const task = invocation && taskAt(invocation, token.task)
  if (actor === undefined || invocation === undefined || task?.error === undefined) return
  // The task has a higher attempt than the token if the step has scheduled a retry.
  if (kind === 'stuck' && !(task.attempt > attempt && isStuckCall(actor, invocation, task, open.now))) return
  const activity = invocation.src
  const fields = { activity, command: settleCommandLine(address, seenCallOf(invocation, token.task)) }
  const report: FailureReport = { kind, address, seq, activity, attempt, error: { ...task.error, stack } }
  open.failures.push({ ...report, message: MESSAGES[kind], fields })
}

/** The failed attempts of one activity with one error name, since the last hour without any. */
interface Outage {
  failures: number
  lastAt: number
  loggedAt: number
  /** The value of `failures` at the last line. */
  logged: number
}

/** Lets one report of each problem through in an hour. The shards of a process share it. */
export class HourlyReports {
  /**
   * When each problem was last reported, by the id of its family and its own id. A family is all errors with the same
   * kind, actor type, activity and error name. Its problems differ in their messages or details.
   */
  readonly #reported = new BoundedMap<string, Map<string, number>>(FAMILIES_MAX)
  readonly #outages = new BoundedMap<string, Outage>(FAMILIES_MAX)

  /**
   * Counts a failed attempt that will be retried. Returns how many attempts its log line stands for, or 0 if it gets no
   * line. The first attempts of an outage get a line each, and later ones get one line in an hour.
   */
  countAttempt(address: Address, activity: string | undefined, error: ErrorValue, now: number): number {
    const { id } = familyOf(causeOf('retrying', address, activity, error))
    let outage = this.#outages.get(id)
    if (outage === undefined || now - outage.lastAt >= QUIET_MS)
      outage = this.#outages.keep(id, { failures: 0, lastAt: now, loggedAt: now, logged: 0 })
    outage.lastAt = now
    if (++outage.failures > FIRST_ATTEMPTS_LOGGED && now - outage.loggedAt < QUIET_MS) return 0
    const count = outage.failures - outage.logged
    outage.loggedAt = now
    outage.logged = outage.failures
    return count
  }

  /** Whether the problem may be reported now. If so, it counts as reported. */
  admits(
    kind: 'stuck' | 'paused',
    address: Address,
    activity: string | undefined,
    error: ErrorValue,
    now: number,
  ): boolean {
    const cause = causeOf(kind === 'stuck' ? 'retrying' : kind, address, activity, error)
    const { id } = familyOf(cause)
    const family = this.#reported.get(id) ?? this.#reported.keep(id, new Map())
    for (const [problem, at] of family) if (now - at >= QUIET_MS) family.delete(problem)
    // Messages can vary without end, so a family gets at most `FAMILY_MESSAGES_MAX` reports in an hour.
    if (family.has(cause.id) || family.size >= FAMILY_MESSAGES_MAX) return false
    family.set(cause.id, now)
    return true
  }
}
