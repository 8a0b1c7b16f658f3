/** The checks of `doctor` that concern actors and versions. They read counts and indexes, so they are cheap on a running system. */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { Api, Input } from '#actors/contract/contract.ts'
import type { Finding } from '#actors/contract/system.ts'
import type { Pause, TypeView } from '#actors/contract/views.ts'
import type { UnservedQueue } from '#actors/contract/waits.ts'
import { limits } from '#actors/limits/limits.ts'
import {
  isOfTasks,
  type ProblemGroup,
  SAGA_COMPENSATION,
  SCHEDULE_TICKS,
  UNBEGUN_WORK,
} from '#actors/model/problem.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { ActorCount } from '#actors/ports/journal.ts'
import type { Bindings } from '#runtime/core/engine/index.ts'
import { unservedText } from '#runtime/core/views/wait-sentence.ts'
import { PENDING_MAX } from '#runtime/features/consumer-groups/group-offsets.ts'
import { catchUpFindings } from './catching-up.ts'
import { passFindings } from './deploy-passes.ts'
import { type BatchState, batchFindings, recentBatches } from './failed-batches.ts'
import { queuedEventFindings } from './queued-events.ts'
import { sourceFindings } from './sources.ts'
import { gapFindings } from './version-gaps.ts'

/** How many actors a finding names. */
export const NAMED_MAX = 3
/** A consumer group that is further behind is probably forgotten or broken. */
const GROUP_LAG_MS_MAX = 3_600_000
/** The prefix of Perdure's own types, such as schedules and batches. */
const BUILT_IN = 'perdure:'

/** The number of actors of some kind, and the first of them. */
export interface Found {
  readonly count: number
  readonly first: readonly string[]
}

export interface ActorFigures {
  readonly deadLetters: { readonly count: number; readonly oldest: string } | undefined
  /** When the next of them is dropped for its age, if that is soon. */
  readonly lettersExpireAt: number | undefined
  readonly quarantined: Found
  readonly retrying: Found
  readonly failed: Found
  readonly batches: readonly BatchState[]
  readonly problems: readonly ProblemGroup<{ readonly address: string }>[]
}

export const FILES_NOT_CHECKED: Finding = {
  about: 'journal',
  verdict: 'note',
  found: 'its files and the free disk space were not checked',
  advice: "'perdure doctor --path DIR' reads all files, also while the runtime is running",
}

/**
 * Runs the checks of actors and versions. It never rejects: a shard that does not respond becomes a finding.
 * @param bindings the definitions, if this process has them. The gaps between versions are checked only then.
 */
export async function findingsOf(
  api: Pick<Api, 'describe' | 'stats' | 'get' | 'list' | 'count' | 'deadLetters' | 'problems' | 'system'>,
  hasDefinitions = true,
  bindings?: Bindings,
): Promise<Finding[]> {
  const found = async (filter: Input<'count'>): Promise<Found> => {
    const count = await api.count(filter)
    const first = count === 0 ? [] : await api.list({ ...filter, limit: NAMED_MAX })
    return { count, first: first.map(({ id }) => id) }
  }
  try {
    const [{ types }, stats, [letter], quarantined, failed, { problems, queues }] = await Promise.all([
      api.describe(),
      api.stats(),
      api.deadLetters({ limit: 1 }),
      api.list({ quarantined: true, limit: limits.pageRowsMax }),
      found({ status: 'error' }),
      api.problems({}),
    ])
    const retrying = retryingIn(problems, await found({ retrying: true }))
    const byOperator = quarantined.filter(({ suspended }) => !suspended).map(({ id }) => id)
    const deadLetters = letter && { count: stats.deadLetters, oldest: new Date(letter.at).toISOString() }
    return [
      ...actorFindings({
        deadLetters,
        lettersExpireAt: stats.deadLettersExpireAt,
        quarantined: quarantinedIn(problems, await api.count({ quarantined: true }), byOperator),
        retrying,
        failed,
        batches: await recentBatches(api),
        problems,
      }),
      ...(queues ?? []).map(queueFinding),
      ...(await groupFindingsOf(api)),
      ...versionFindings(stats.actors, hasDefinitions ? types : undefined),
      ...gapFindings(bindings, stats.actors),
    ]
  } catch (error) {
    return [
      { about: 'actors', verdict: STORED_NAME.warning, found: `not checked: ${toErrorValue(error).message}` },
    ]
  }
}

export function pauseFindings(pause: Pause | undefined): Finding[] {
  if (pause === undefined) return []
  const advice = "no activity, timer, schedule or consumer begins until 'perdure resume'"
  return [{ about: 'paused', verdict: STORED_NAME.warning, found: formatPause(pause), advice }]
}

/** @param isUpgraded whether the hold alone keeps the format down. Otherwise it gets no warning. */
export function formatHoldFindings(
  { written, heldSince }: { readonly written: number; readonly heldSince?: number | undefined },
  isUpgraded: boolean,
): Finding[] {
  if (heldSince === undefined) return []
  const found = `held at ${written} since ${new Date(heldSince).toISOString()}`
  const advice =
    "what needs a newer format waits for 'perdure format release', after which there is no way back"
  return [{ about: 'format', verdict: isUpgraded ? STORED_NAME.warning : 'note', found, advice }]
}

export const REPLICA = 'replica'
export const VERSIONS = 'versions'

export function replicaFindings(
  replication: { readonly problem: string | undefined } | undefined,
): Finding[] {
  if (replication === undefined) return []
  const { problem } = replication
  if (problem === undefined) return [{ about: REPLICA, verdict: 'good', found: 'Litestream is running' }]
  const advice = "a lost disk would lose commits: check the log, and run 'perdure backup' meanwhile"
  return [{ about: REPLICA, verdict: 'bad', found: problem, advice }]
}

export const OUTBOX = 'outbox'

export function outboxFindings(conflict: string | undefined): Finding[] {
  const advice = "the log names the other store's host"
  return conflict === undefined ? [] : [{ about: OUTBOX, verdict: 'bad', found: conflict, advice }]
}

export function formatPause({ since, by, reason }: Pause): string {
  return `since ${new Date(since).toISOString()}${by ? `, by ${by}` : ''}${reason ? `: ${reason}` : ''}`
}

/**
 * Counts the retrying actors as `problems` does, which includes children, and actors whose next attempt is running.
 * @param listed the actors that wait for their next attempt. They are returned instead if they are at least as many,
 * which happens when the list of problems is incomplete.
 */
export function retryingIn(problems: ActorFigures['problems'], listed: Found): Found {
  const groups = problems.filter(({ kind }) => kind === 'retrying')
  const count = groups.reduce((sum, group) => sum + group.count, 0)
  if (listed.count >= count) return listed
  return { count, first: [...new Set(groups.map(({ example }) => example.address))] }
}

/**
 * Counts the actors that an operator has quarantined. A suspension is stored as a quarantine, and no filter tells the
 * two apart, so the suspended actors are subtracted from `total`.
 * @param listed the actors without a suspension on the first page of all these actors
 */
export function quarantinedIn(
  problems: ActorFigures['problems'],
  total: number,
  listed: readonly string[],
): Found {
  const suspended = problems.reduce((sum, { kind, count }) => (kind === 'suspended' ? sum + count : sum), 0)
  const count = total <= limits.pageRowsMax ? listed.length : Math.max(listed.length, total - suspended)
  return { count, first: listed.slice(0, NAMED_MAX) }
}

function problemFindings(about: string, groups: ActorFigures['problems'], advice: string): Finding[] {
  if (groups.length === 0) return []
  const count = groups.reduce((sum, group) => sum + group.count, 0)
  const examples = groups.slice(0, NAMED_MAX).map(({ example }) => example.address)
  return [{ about, verdict: STORED_NAME.warning, found: named(count, examples), advice }]
}

export function actorFindings(figures: ActorFigures): Finding[] {
  const { deadLetters, lettersExpireAt, quarantined, retrying, failed } = figures
  const suspended = figures.problems.filter(({ kind }) => kind === 'suspended')
  const actors = (
    about: string,
    { count, first }: Found,
    verdict: Finding['verdict'],
    advice: string,
  ): Finding =>
    count === 0
      ? { about, verdict: 'good', found: 'none' }
      : { about, verdict, found: named(count, first), advice }
  return [
    deadLetters === undefined
      ? { about: 'dead letters', verdict: 'good', found: 'none' }
      : {
          about: 'dead letters',
          verdict: STORED_NAME.warning,
          found: `${deadLetters.count}, the oldest from ${deadLetters.oldest}`,
          advice:
            "'perdure dead count' groups them by error; then 'perdure dead retry' or 'perdure dead drop'",
        },
    ...(lettersExpireAt === undefined ? [] : [expiryFinding(lettersExpireAt)]),
    ...problemFindings(
      'suspended actors',
      suspended,
      "'perdure problems' shows the cause: deploy a fix or roll back",
    ),
    actors(
      'quarantined actors',
      quarantined,
      STORED_NAME.warning,
      "'perdure list --quarantined' lists them; each waits for 'perdure release'",
    ),
    actors(
      'retrying activities',
      retrying,
      STORED_NAME.warning,
      "'perdure problems' groups them by cause; 'perdure get' shows the last error",
    ),
    ...workFindings(figures.problems),
    ...batchFindings(figures.batches),
    actors(
      'failed actors',
      failed,
      'note',
      "'perdure list --status error' lists them; 'perdure history' shows the error",
    ),
  ]
}

/** The findings about calls and other work that wait for an operator, although their actors may still run. */
function workFindings(problems: ActorFigures['problems']): Finding[] {
  return [
    ...problemFindings(
      'paused calls',
      problems.filter(({ kind }) => kind === 'paused'),
      "each waits for an operator: 'perdure why' prints the command",
    ),
    ...problemFindings(
      'calls in doubt',
      problems.filter(({ kind }) => kind === 'inDoubt'),
      "each has ended without an answer, and may have taken effect: 'perdure problems' lists them until they are closed",
    ),
    ...problemFindings(
      'failed tasks',
      problems.filter(isOfTasks),
      "these workflows still run, and have not seen the error: 'perdure problems' shows it",
    ),
    ...problemFindings(
      'failed compensations',
      problems.filter(({ activity }) => activity === SAGA_COMPENSATION),
      "these workflows still run: 'perdure problems' shows the error, and 'perdure retry' repeats the compensation",
    ),
    ...problemFindings(
      'blocked schedules',
      problems.filter(({ activity }) => activity === SCHEDULE_TICKS),
      "each skips or queues its ticks until an earlier actor ends: 'perdure problems show' names it",
    ),
    ...problemFindings(
      'unbegun work',
      problems.filter(({ activity }) => activity === UNBEGUN_WORK),
      "these actors lack a timer or an invoke: 'perdure problems show' names it, and 'perdure upgrade' takes --begin or --dismiss",
    ),
  ]
}

export const QUEUES = 'queues'

/** The text of a finding is not redacted, so it has no name that was computed from an input. */
function queueFinding(queue: UnservedQueue): Finding {
  return {
    about: QUEUES,
    verdict: STORED_NAME.warning,
    found: unservedText({ ...queue, computedQueue: '(computed)' }),
    advice: `start a worker that runs '${queue.activity}'; 'perdure why ${queue.example}' shows an actor that waits`,
  }
}

/**
 * Returns all findings that come from the verb `system`: the consumer groups that hold back retention, the sources,
 * queued events, timers that wait for input, and the deploy pass. Never rejects.
 */
export async function groupFindingsOf(api: Pick<Api, 'system'>): Promise<Finding[]> {
  const about = 'consumer groups'
  try {
    const system = await api.system()
    const { at, groups } = system
    const ofGroups = groups.flatMap(({ name, type, pending, retrying, lag, syncedAt = at }): Finding[] => {
      // A group's unhandled events are those that it has read but not acknowledged (`pending`), and the unread ones. If
      // counting has stopped early (`isPartial`), there may be some even if none was found.
      const count = pending + (lag?.unread ?? 0)
      if (count === 0 && lag?.isPartial !== true) return []
      const amount = count === 0 ? 'an unknown number of' : `${lag?.isPartial ? 'at least ' : ''}${count}`
      // Unread events have waited since the oldest of them was published. For pending events, and if that time is not
      // known, the group's last stored progress (`syncedAt`) stands in.
      const since = Math.min(lag?.oldestAt ?? syncedAt, pending > 0 ? syncedAt : at)
      return [
        {
          about,
          verdict: pending >= PENDING_MAX || at - since > GROUP_LAG_MS_MAX ? STORED_NAME.warning : 'note',
          found: `'${name}' holds back the retention of '${type}': ${amount} unhandled events since ${new Date(since).toISOString()}`,
          advice:
            retrying > 0
              ? `its handler has failed on ${retrying} of them: see the log of its consumers`
              : 'check that its consumers run, or call remove() on a group that you no longer need',
        },
      ]
    })
    return [
      ...ofGroups,
      ...sourceFindings(system),
      ...queuedEventFindings(system),
      ...catchUpFindings(system),
      ...passFindings(system),
    ]
  } catch (error) {
    return [{ about, verdict: STORED_NAME.warning, found: `not checked: ${toErrorValue(error).message}` }]
  }
}

function expiryFinding(at: number): Finding {
  return {
    about: 'old dead letters',
    verdict: STORED_NAME.warning,
    found: `will be dropped for their age, the first at ${new Date(at).toISOString()}`,
    advice: "retry those that you need with 'perdure dead retry', or raise the limit 'deadLetterAgeMsMax'",
  }
}

/** @param types undefined when no definitions are available. */
export function versionFindings(
  counts: readonly ActorCount[],
  types: readonly TypeView[] | undefined,
): Finding[] {
  const about = VERSIONS
  const active = counts.filter(
    count => count.status === 'active' && count.count > 0 && !count.type.startsWith(BUILT_IN),
  )
  const formatCounts = (some: readonly ActorCount[]) =>
    some.map(({ type, version, count }) => `${type}@${version} (${count} active)`).join(', ')
  if (active.length === 0) return [{ about, verdict: 'good', found: 'no active actors' }]
  if (types === undefined) {
    const advice = 'pass the definitions with --actors, or run this command while the runtime is running'
    return [
      { about, verdict: 'note', found: `not compared with definitions: ${formatCounts(active)}`, advice },
    ]
  }
  const missing = active.filter(
    ({ type, version }) =>
      !types.some(
        candidate => candidate.type === type && [candidate.version, ...candidate.previous].includes(version),
      ),
  )
  if (missing.length === 0)
    return [{ about, verdict: 'good', found: 'all active actors have their definition' }]
  const advice =
    "these actors wait until their definition is available: list the older version under 'previous'"
  return [{ about, verdict: 'bad', found: `no definition of ${formatCounts(missing)}`, advice }]
}

export function named(count: number, addresses: readonly string[]): string {
  return `${count} (${addresses.slice(0, NAMED_MAX).join(', ')}${count > Math.min(addresses.length, NAMED_MAX) ? ', …' : ''})`
}
