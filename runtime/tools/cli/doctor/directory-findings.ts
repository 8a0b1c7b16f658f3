/**
 * The checks of `perdure doctor` for a data directory, whether its runtime is running or stopped. Files are read directly, so damage is found
 * that a running runtime has not come across yet. Nothing is changed.
 */

import { accessSync, constants, existsSync, statfsSync } from 'node:fs'
import { join } from 'node:path'
import { toErrorValue } from '#actors/codec/codec.ts'
import type { Finding } from '#actors/contract/system.ts'
import type { Description, Pause } from '#actors/contract/views.ts'
import { PerdureError, SetupError, type SetupErrorCode } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { ActorCount, Journal, ListFilter } from '#actors/ports/journal.ts'
import {
  assertNotHeldElsewhere,
  checkIntegrity,
  type JournalIntegrity,
  runToCompletion,
} from '#journal/index.ts'
import { ControlConnection } from '#runtime/api/control/connection.ts'
import { runningHolder } from '#runtime/api/control/socket-path.ts'
import { TIMERS } from '#runtime/api/verbs/system/catching-up.ts'
import { DEPLOY_PASS } from '#runtime/api/verbs/system/deploy-passes.ts'
import { recentBatchesIn } from '#runtime/api/verbs/system/failed-batches.ts'
import {
  type ActorFigures,
  actorFindings,
  type Found,
  formatHoldFindings,
  groupFindingsOf,
  NAMED_MAX,
  named,
  OUTBOX,
  pauseFindings,
  QUEUES,
  quarantinedIn,
  REPLICA,
  retryingIn,
  versionFindings,
} from '#runtime/api/verbs/system/findings.ts'
import { storedSystem } from '#runtime/api/verbs/system/shard-system.ts'
import { SOURCES } from '#runtime/api/verbs/system/sources.ts'
import { gapFindings, VERSION_GAPS } from '#runtime/api/verbs/system/version-gaps.ts'
import { type Bindings, bindHistories, lettersExpireAt } from '#runtime/core/engine/index.ts'
import { MEMBER_FILE, readMemberFile, shardsIn } from '#runtime/core/shard/directory-mode.ts'
import { readFormatHold } from '#runtime/core/shard/format-hold.ts'
import { readPause } from '#runtime/core/shard/pause-file.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { typeView } from '#runtime/core/views/views.ts'
import { shardDirectory, shardsSetAside } from '#runtime/hosts/member/shards/shard-directory.ts'
import { formatTime } from '../output/text.ts'
import { bindingsOf, openReadOnly } from '../sources/offline.ts'
import { findRuntime } from '../sources/source.ts'

const RESTORE = "restore a backup into a new directory ('perdure restore')"
const JOURNAL_ADVICE: Partial<Record<SetupErrorCode, string>> = {
  JournalTruncated: `${RESTORE}, or start with acceptLoss to continue without the lost commits`,
  JournalCorrupt: RESTORE,
  JournalTooNew: 'use the version of Perdure that wrote it',
}

/**
 * Returns all findings about a data directory.
 * @param actors a module with definitions, to compare instead of those of the running runtime.
 * @throws SetupError `JournalMissing` when it is no data directory; as `definitionsOf`.
 */
export async function directoryFindings(path: string, actors: string | undefined): Promise<Finding[]> {
  await assertNotHeldElsewhere(path)
  // An embedded runtime keeps one journal in the directory, and a cluster's member keeps one for each shard. A
  // directory with both is checked as both. One with neither counts as embedded, and fails for its missing journal.
  const isOfMember = shardsIn(path).length > 0 || existsSync(join(path, MEMBER_FILE))
  const isEmbedded = existsSync(join(path, 'journal.db')) || !isOfMember
  const bindings = actors === undefined ? undefined : await bindingsOf(actors)
  const { finding, running } = await runtimeFinding(path)
  const types = bindings?.types.map(type => typeView(bindings, type)) ?? running?.types
  const ofContents = (journal: Journal) => {
    const counts = boundCounts(journal, bindings)
    const format = { written: journal.format, heldSince: readFormatHold(path, journal) }
    return [
      ...formatHoldFindings(format, journal.format < CURRENT_FORMAT),
      ...actorFindings(actorFigures(journal)),
      ...versionFindings(counts, types),
      ...gapFindings(bindings, counts),
    ]
  }
  const shards = shardsIn(path).map(shard => checkShard(shard, path, bindings))
  const checks = [...(isEmbedded ? [checkJournal('journal', path, ofContents)] : []), ...shards]
  return [
    finding,
    ...pauseFindings(readPause(path)),
    ...(isEmbedded && running !== undefined ? await liveFindings(path, bindings === undefined) : []),
    ...(isOfMember ? memberFindings(path) : []),
    diskFinding(path, checks),
    ...checks.flatMap(({ findings }) => findings),
    // A member's shards are compared only with the definitions that the user has given. The member's own definitions
    // may lack a version during a rolling deploy.
    ...(isEmbedded || bindings === undefined ? [] : versionFindings(totalCounts(shards), types)),
    ...(isEmbedded ? [] : gapFindings(bindings, totalCounts(shards))),
    // The first check is that of the embedded journal, and has an `integrity` only if the journal could be read.
    ...(isEmbedded && checks[0]?.integrity !== undefined
      ? await groupFindings(path, running !== undefined)
      : []),
  ]
}

/** What only a running runtime knows about. Its other findings would repeat those from its files. */
const LIVE_SUBJECTS = [REPLICA, OUTBOX, QUEUES, SOURCES, TIMERS, DEPLOY_PASS]

/**
 * Asks the running runtime for the findings that cannot be read from its files.
 * @param withGaps whether to include the gaps between the versions that the runtime has
 */
async function liveFindings(path: string, withGaps: boolean): Promise<Finding[]> {
  try {
    const live = await findRuntime(path, new SystemClock())
    const findings = (await live?.doctor().finally(() => live.close())) ?? []
    return findings.filter(
      ({ about }) => LIVE_SUBJECTS.includes(about) || (withGaps && about === VERSION_GAPS),
    )
  } catch (error) {
    const found = `not checked (${LIVE_SUBJECTS.join(', ')}): ${toErrorValue(error).message}`
    return [{ about: 'runtime', verdict: 'note', found }]
  }
}

/**
 * Reads the findings about consumer groups, sources and queued events from the journal. Those about sources are left
 * out while a runtime is running, since `liveFindings` has them.
 */
async function groupFindings(path: string, isRunning: boolean): Promise<Finding[]> {
  const journal = openReadOnly(path)
  const system = storedSystem({
    journal: () => journal,
    now: () => new SystemClock().now(),
    scan: async slices => runToCompletion(slices),
  })
  const findings = await groupFindingsOf({ system }).finally(() => journal.close())
  return findings.filter(({ about }) => !isRunning || about !== SOURCES)
}

async function runtimeFinding(path: string): Promise<{ finding: Finding; running?: Description }> {
  const about = 'runtime'
  const clock = new SystemClock()
  const connection = new ControlConnection(path, clock, limits)
  try {
    const live = await findRuntime(path, clock)
    if (live === undefined) return { finding: { about, verdict: 'note', found: withoutSocket(path) } }
    const running = await live.describe().finally(() => live.close())
    const found = `running, pid ${running.pid}, perdure ${running.perdure}`
    const { status, body } = await connection.request({ method: 'GET', path: '/readyz', headers: {} })
    if (status === 200) return { finding: { about, verdict: 'good', found }, running }
    const { error } = JSON.parse(Buffer.from(body).toString()) as { error: { message: string } }
    const advice = 'it is not accepting commands: check its log'
    return {
      finding: { about, verdict: 'bad', found: `${found}, not ready: ${error.message}`, advice },
      running,
    }
  } catch (error) {
    if (!(error instanceof PerdureError)) throw error
    const advice = 'it may be blocked or stopping: check its log, and restart it if this persists'
    return { finding: { about, verdict: 'bad', found: error.message, advice } }
  } finally {
    connection.close()
  }
}

function withoutSocket(path: string): string {
  const pid = runningHolder(path)?.pid
  if (pid !== undefined) return `running, pid ${pid}, without a control socket`
  // A runtime has this file for as long as it holds the directory, and leaves it behind when it is killed.
  return existsSync(join(path, 'holder.json'))
    ? 'not running on this machine; it was killed, or is running on another machine'
    : 'not running'
}

interface JournalCheck {
  readonly findings: readonly Finding[]
  /** Absent when the journal cannot be read. */
  readonly integrity?: JournalIntegrity
}

/** Checks one journal for damage. If it can be read, `more` is called while it is open, and adds further findings. */
function checkJournal(about: string, path: string, more: (journal: Journal) => Finding[]): JournalCheck {
  try {
    using journal = openReadOnly(path)
    const integrity = checkIntegrity(path)
    const found = `intact up to position ${integrity.position}, ${formatBytes(journal.bytes())}`
    const findings: Finding[] = [{ about, verdict: 'good', found }, ...recordFindings(about, integrity)]
    return { findings: [...findings, ...more(journal)], integrity }
  } catch (error) {
    if (!(error instanceof SetupError) || error.code === 'JournalMissing') throw error
    // An old journal is not damaged: the next runtime that starts on it migrates it.
    const verdict = error.code === 'JournalTooOld' ? STORED_NAME.warning : 'bad'
    return { findings: [{ about, verdict, found: error.message, advice: JOURNAL_ADVICE[error.code] }] }
  }
}

/**
 * Counts a journal's actors, and binds the definitions to that journal as a runtime would. A definition without a
 * `version` then also stands for the earlier fingerprints whose actors it continues.
 */
function boundCounts(journal: Journal, bindings: Bindings | undefined): readonly ActorCount[] {
  if (bindings !== undefined) bindHistories(bindings, journal)
  return journal.counts()
}

interface ShardCheck extends JournalCheck {
  readonly counts: readonly ActorCount[]
}

function checkShard(shard: number, path: string, bindings: Bindings | undefined): ShardCheck {
  let counts: readonly ActorCount[] = []
  // The callback adds no findings. It only collects `counts`, which the caller combines over all shards.
  const check = checkJournal(`journal of shard ${shard}`, shardDirectory(shard, { path }), journal => {
    if (bindings !== undefined) counts = boundCounts(journal, bindings)
    return []
  })
  const advice = `stop the member and move shard-${shard} away: the shard is then read again from the cluster's log`
  return {
    ...check,
    counts,
    findings: check.findings.map(finding => (finding.verdict === 'bad' ? { ...finding, advice } : finding)),
  }
}

function totalCounts(shards: readonly ShardCheck[]): ActorCount[] {
  const totals = new Map<string, ActorCount>()
  for (const one of shards.flatMap(({ counts }) => counts)) {
    const key = JSON.stringify([one.type, one.version, one.status])
    totals.set(key, { ...one, count: one.count + (totals.get(key)?.count ?? 0) })
  }
  return [...totals.values()]
}

function recordFindings(journal: string, { damagedRecords }: JournalIntegrity): Finding[] {
  if (damagedRecords.length === 0) return []
  return [
    {
      about: `records in the ${journal}`,
      verdict: STORED_NAME.warning,
      found: `damaged: ${named(damagedRecords.length, damagedRecords)}`,
      advice: 'a damaged record is rebuilt from the history when its actor is next used. Check the disk',
    },
  ]
}

/** A member that cannot use its journal of a shard sets it aside: it renames the directory, and reads the log again. */
function memberFindings(path: string): Finding[] {
  const aside = [...new Set(shardsSetAside(path))]
  const advice = 'the log has replaced them: delete shard-N.set-aside-… once you no longer need their history'
  const note: Finding = {
    about: 'journals set aside',
    verdict: 'note',
    found: `of shards ${aside.join(', ')}`,
    advice,
  }
  return aside.length === 0 ? memberFileFindings(path) : [...memberFileFindings(path), note]
}

function memberFileFindings(path: string): Finding[] {
  const about = 'cluster'
  try {
    const file = readMemberFile(path)
    const cluster = file?.cluster === undefined ? 'a cluster' : `'${file.name}' with id ${file.cluster}`
    const advice = "these are one member's copies: check the cluster with 'perdure doctor --nats …'"
    // The member's file has a copy of the cluster's settings, so a pause can be reported without asking NATS.
    const copy = file?.settings?.[STORED_NAME.clusterPause] as { readonly pause?: Pause } | undefined
    return [
      { about, verdict: 'note', found: `a member of ${cluster}`, advice },
      ...pauseFindings(copy?.pause),
    ]
  } catch (error) {
    return [{ about, verdict: 'bad', found: toErrorValue(error).message }]
  }
}

function diskFinding(path: string, checks: readonly JournalCheck[]): Finding {
  const about = 'disk'
  try {
    accessSync(path, constants.W_OK)
  } catch (error) {
    const advice =
      'a runtime started by this user cannot use it: check its owner, permissions and mount options'
    return {
      about,
      verdict: STORED_NAME.warning,
      found: `not writable: ${toErrorValue(error).message}`,
      advice,
    }
  }
  const needs = checks.flatMap(({ integrity }) => integrity ?? [])
  const toCommit = needs.reduce((sum, need) => sum + need.bytesToContinue, 0)
  const toCompact = needs.reduce((sum, need) => sum + need.bytesToCompact, 0)
  const { bavail, bsize } = statfsSync(path)
  return spaceFinding(bavail * bsize, { toCommit, toCompact })
}

/** Judges the free disk space against what commits and a compaction need. All figures are in bytes. */
export function spaceFinding(
  free: number,
  { toCommit, toCompact }: { readonly toCommit: number; readonly toCompact: number },
): Finding {
  const about = 'disk'
  const found = `${formatBytes(free)} free; commits need ${formatBytes(toCommit)}, compact and erase ${formatBytes(toCompact)}`
  if (free >= toCompact) return { about, verdict: 'good', found }
  const advice = `free at least ${formatBytes(toCompact - free)}, or move the directory to a larger disk`
  return { about, verdict: free < toCommit ? 'bad' : STORED_NAME.warning, found, advice }
}

function actorFigures(journal: Journal): ActorFigures {
  const found = (filter: ListFilter): Found => {
    const count = journal.count(filter)
    const first = count === 0 ? [] : journal.list({ ...filter, limit: NAMED_MAX })
    return { count, first: first.map(({ address }) => address) }
  }
  const [letter] = journal.deadLetters(undefined, 1)
  const quarantined = { roots: true, quarantined: true }
  const byOperator = journal
    .list({ ...quarantined, limit: limits.pageRowsMax })
    .map(({ address }) => address)
    .filter(address => journal.read(address)?.record.quarantine?.suspension === undefined)
  // The journal computes the problems in slices, so that a runtime can work in between. Here all slices run at once.
  const slices = journal.problems(undefined)
  let slice = slices.next()
  while (!slice.done) slice = slices.next()
  return {
    problems: slice.value.problems,
    deadLetters: letter && {
      count: journal.countDeadLetters(),
      oldest: formatTime(letter.at),
    },
    lettersExpireAt: lettersExpireAt(journal, new SystemClock().now()),
    quarantined: quarantinedIn(slice.value.problems, journal.count(quarantined), byOperator),
    retrying: retryingIn(slice.value.problems, found({ retrying: true })),
    failed: found({ roots: true, status: 'error' }),
    batches: recentBatchesIn(journal, new SystemClock().now()),
  }
}

function formatBytes(bytes: number): string {
  return `${bytes.toLocaleString('en')} bytes`
}
