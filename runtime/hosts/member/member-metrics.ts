/** A member's metrics as text: those of the engine, over all its shards, and those of its part in the cluster. */
import { within } from '#actors/ports/timers.ts'
import { type ClusterCommitLog, type ClusterDeps, type ClusterMetadata, readStreams } from '#cluster/index.ts'
import { groupLags } from '#runtime/api/verbs/system/group-lags.ts'
import { LagCounter, type ReadEvents } from '#runtime/api/verbs/system/lag.ts'
import { stuckCounts } from '#runtime/api/verbs/system/stuck-counts.ts'
import type { ClusterMetrics, MemberState } from '#runtime/core/observe/cluster-metrics.ts'
import type { EngineMetrics } from '#runtime/core/observe/engine-metrics.ts'
import type { Load } from '#runtime/core/observe/load.ts'
import type { ShardService } from '#runtime/core/shard/shard-service.ts'
import { suspendedCounts } from '#runtime/core/shard/suspended-counts.ts'
import type { HostDeps } from '#runtime/core/util/host-deps.ts'
import { RepeatedFailures } from '#runtime/core/util/repeated-failures.ts'
import type { StorageHealth } from '#runtime/core/util/storage-health.ts'
import { lastClusterBackupAt } from './api/backup-metadata.ts'
import type { MemberCounts, WatchedMember } from './member-health.ts'
import type { MemberShard } from './shards/member-shard.ts'

type MeasuredMember = Omit<WatchedMember, 'isStopping'> & { readonly counts: MemberCounts }

interface MetricsDeps extends HostDeps, ClusterDeps {
  readonly metadata: ClusterMetadata
  readonly storage: StorageHealth
}

/** How long a scrape waits for the lag of consumer groups, which other members help to count. */
const GROUP_LAGS_MS_MAX = 2_000
/** How long it waits for the state of the streams, which do not answer without a leader. */
const STREAMS_MS_MAX = 1_000

export class MemberMetrics {
  readonly engine: EngineMetrics
  readonly cluster: ClusterMetrics
  readonly #load = new MemberLoad()
  readonly #deps: MetricsDeps
  readonly #failures: RepeatedFailures
  readonly #lags: LagCounter
  #countingLags: Promise<void> | undefined
  #backupAt: number | undefined

  constructor(engine: EngineMetrics, cluster: ClusterMetrics, readEvents: ReadEvents, deps: MetricsDeps) {
    this.#deps = deps
    this.#lags = new LagCounter(readEvents)
    this.#failures = new RepeatedFailures(deps.logger)
    this.engine = engine
    this.cluster = cluster
  }

  async text(member: MeasuredMember, log: Pick<ClusterCommitLog, 'last'>): Promise<string> {
    const { metadata, clock, storage } = this.#deps
    const [state, missingReplicas, backupAt] = await Promise.all([
      stateOf(member, log),
      member.connection.isConnected ? this.#countMissingReplicas() : new Map<string, number>(),
      member.connection.isConnected
        ? this.#failures.watch('read the time of the last backup', lastClusterBackupAt(metadata))
        : undefined,
    ])
    // If the time cannot be read now, the last known one is reported.
    this.#backupAt = backupAt ?? this.#backupAt
    this.engine.backedUp('backup', this.#backupAt, clock.now())
    this.engine.queues.set(member.shards.flatMap(({ running }) => running?.host.queues.backlogs() ?? []))
    // These are the services of the shards that this member owns, and whose hosts have neither stopped nor failed.
    const owned = member.shards.flatMap(
      ({ service, running }) => (running?.host.isOver === false && service) || [],
    )
    this.engine.setSuspended((await Promise.all(owned.map(suspendedCounts))).flat())
    this.engine.setStuck((await Promise.all(owned.map(stuckCounts))).flat())
    await within(clock, GROUP_LAGS_MS_MAX, () => this.#countLags(owned))
    this.engine.paused.set(Number(member.membership.pause !== undefined))
    const load = this.#load.of(loadsOf(member))
    return `${await this.engine.text(load, storage)}\n${await this.cluster.text({ ...state, missingReplicas })}`
  }

  /** Counts by stream the replicas that are not current. The map is empty if the servers fail to answer in time. */
  async #countMissingReplicas(): Promise<Map<string, number>> {
    const { connection, layout, clock } = this.#deps
    const reading = this.#failures.watch(
      'read the replicas of the streams',
      readStreams(connection, layout.names),
    )
    const streams = (await within(clock, STREAMS_MS_MAX, () => reading)) ? await reading : []
    return new Map(streams?.map(row => [row.stream, Math.max(0, row.replicas - row.replicasCurrent)]))
  }

  /** Updates the lags of the consumer groups. The last values stay while a shard does not respond. */
  #countLags(owned: readonly ShardService[]): Promise<void> {
    this.#countingLags ??= this.#failures
      .watch(
        'count the lag of consumer groups',
        Promise.all(owned.map(service => groupLags(service, this.#lags))),
      )
      .then(lags => {
        this.#countingLags = undefined
        if (lags !== undefined) this.engine.setGroupLags(lags.flat())
      })
    return this.#countingLags
  }
}

/**
 * Returns the load of each running shard, by its number and epoch. The epoch is part of the key because a shard's
 * counters begin at zero with each takeover.
 */
function loadsOf({ shards }: MeasuredMember): Map<string, Load> {
  const loads = new Map<string, Load>()
  for (const { number, epoch, service, running } of shards)
    if (service !== undefined && running?.host.isOver === false)
      loads.set(`${number} ${epoch}`, service.load())
  return loads
}

async function stateOf(
  member: MeasuredMember,
  log: Pick<ClusterCommitLog, 'last'>,
): Promise<Omit<MemberState, 'missingReplicas'>> {
  const { membership, shards, broken, counts } = member
  const { isConnected } = member.connection
  const owned = shards.filter(shard => shard.isOwned)
  const standbys = shards.filter(shard => !shard.isOwned)
  const { ageMs: leaseAgeMs, losses: leaseLosses, missed: heartbeatsMissed } = membership.leaseStats
  const { takenFromDead, takenInOrder, given, lost, reconnects } = counts
  return {
    shards: { owner: owned.length, standby: standbys.length, broken: broken.size },
    members: membership.members().length,
    epochs: new Map(owned.map(shard => [shard.number, shard.epoch ?? 0])),
    lags: isConnected ? await lagsOf(standbys, log) : new Map(),
    backlog: owned.reduce((sum, shard) => sum + shard.backlog, 0),
    isConnected,
    isLeaseValid: membership.isValid(),
    leaseAgeMs,
    totals: { takenFromDead, takenInOrder, given, lost, reconnects, leaseLosses, heartbeatsMissed },
  }
}

/**
 * Returns how many messages of the log each standby is behind. A shard is left out if the servers do not answer in
 * time.
 */
async function lagsOf(
  standbys: readonly MemberShard[],
  log: Pick<ClusterCommitLog, 'last'>,
): Promise<Map<number, number>> {
  const lags = await Promise.all(
    standbys.map(async shard => {
      const last = await log.last(shard.number).catch(() => undefined)
      const lag = last && Math.max(0, last.sequence - (shard.readTo?.sequence ?? 0))
      return lag === undefined ? [] : [[shard.number, lag] as const]
    }),
  )
  return new Map(lags.flat())
}

type Counted = 'inboxRefused' | 'cacheHits' | 'cacheMisses'

const COUNTED: readonly Counted[] = ['inboxRefused', 'cacheHits', 'cacheMisses']

/**
 * Adds up the load of all shards that a member owns, for metrics. The counters keep what a shard had counted before it
 * moved to another member, so they never go back.
 */
export class MemberLoad {
  /** Last values of each owned shard, by shard and epoch. */
  readonly #latest = new Map<string, Readonly<Record<Counted, number>>>()
  /** The sums of the last values of the shards that have left this member. */
  readonly #gone: Record<Counted, number> = { inboxRefused: 0, cacheHits: 0, cacheMisses: 0 }

  /** @param loads of the shards owned now, by shard and epoch. */
  of(loads: ReadonlyMap<string, Load>): Load {
    for (const [name, last] of this.#latest) {
      if (loads.has(name)) continue
      for (const counted of COUNTED) this.#gone[counted] += last[counted]
      this.#latest.delete(name)
    }
    let all: Load = { ...NOTHING, ...this.#gone }
    for (const [name, load] of loads) {
      this.#latest.set(name, load)
      all = sumLoads(all, load)
    }
    return all
  }
}

const NOTHING: Load = {
  inboxCommands: 0,
  inboxRefused: 0,
  internalCommands: 0,
  pendingCommands: 0,
  heldCommands: 0,
  queuedEvents: 0,
  deadLetters: 0,
  activitiesRunning: 0,
  activitiesWaiting: 0,
  catchingUp: 0,
  cacheActors: 0,
  cacheHits: 0,
  cacheMisses: 0,
  journalPosition: 0,
  journalBytes: 0,
  unmaterialized: { segments: 0, bytes: 0, since: undefined },
  unmaterializedMs: 0,
}

function sumLoads(a: Load, b: Load): Load {
  const { unmaterialized, unmaterializedMs, ...rest } = a
  const sums = Object.fromEntries(
    (Object.keys(rest) as (keyof typeof rest)[]).map(name => [name, a[name] + b[name]]),
  ) as unknown as typeof rest
  return {
    ...sums,
    unmaterialized: {
      segments: unmaterialized.segments + b.unmaterialized.segments,
      bytes: unmaterialized.bytes + b.unmaterialized.bytes,
      since: undefined,
    },
    unmaterializedMs: Math.max(unmaterializedMs, b.unmaterializedMs),
  }
}
