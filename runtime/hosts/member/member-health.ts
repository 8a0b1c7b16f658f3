/**
 * A member's health, for `/healthz` and `/readyz`, and its counters of shard moves and reconnects.
 */
import type { ClusterConnection, Membership } from '#cluster/index.ts'
import type { Health } from '#runtime/api/http/handler.ts'
import type { StorageHealth } from '#runtime/core/util/storage-health.ts'
import type { MemberShard } from './shards/member-shard.ts'

export interface WatchedMember {
  readonly membership: Membership
  readonly shards: readonly MemberShard[]
  /** By number: shards that cannot be started here. */
  readonly broken: ReadonlyMap<number, unknown>
  readonly historyKeeper: { readonly unready: string | undefined }
  readonly connection: ClusterConnection
  readonly isStopping: boolean
  /** Why it has stopped by itself. */
  readonly failure: Error | undefined
}

/**
 * Ready means: connected and subscribed, the lease holds, commits can be stored, all shards that the member should own
 * are running, and it has got the histories that it lacked at its start.
 * @param wasReady A member that has been ready does not wait for shards that another member still runs. When one member leaves, all
 * others get such shards at the same time, and must go on serving.
 */
export function memberHealth(member: WatchedMember, storage: StorageHealth, wasReady: boolean): Health {
  const { membership, shards, broken, connection, isStopping } = member
  const failure = member.failure?.message
  if (failure !== undefined) return { unhealthy: failure, unready: failure }
  if (isStopping) return { unready: 'the member is stopping' }
  if (!connection.isConnected)
    return { unready: connection.problem ?? describeOutage(connection.dialFailures.cause) }
  if (connection.missingSubscription !== undefined) return { unready: connection.missingSubscription }
  // Checked before the lease, since it may be the reason why the lease is not renewed.
  if (storage.problem !== undefined) return { unready: storage.problem }
  const validity = membership.validity()
  if (!validity.valid) return { unready: validity.reason }
  const owned = new Set(shards.filter(shard => shard.isOwned).map(shard => shard.number))
  const stopped = [...broken.keys()]
  if (stopped.length > 0)
    return { unready: `shards that failed to start on this member: ${stopped.join(', ')}` }
  const runsElsewhere = (shard: number): boolean =>
    (membership.owner(shard)?.member ?? membership.id) !== membership.id
  const missing = [...membership.wanted().own].filter(
    shard => !owned.has(shard) && !(wasReady && runsElsewhere(shard)),
  )
  if (missing.length > 0)
    return { unready: `shards assigned to this member that are not running yet: ${missing.join(', ')}` }
  const { unready } = member.historyKeeper
  return unready === undefined ? {} : { unready }
}

function describeOutage(cause: string | undefined): string {
  return `the member has no connection to NATS${cause === undefined ? '' : ` (${cause})`}`
}

/** Counts how often shards came to this member and left it, for metrics. */
export class MemberCounts {
  /** Taken over from an owner that died. */
  takenFromDead = 0
  /** Taken from an owner that released them, or that had none. */
  takenInOrder = 0
  /** Released to another member. */
  given = 0
  /** Lost to another member, after a failure, or with the lease. */
  lost = 0
  /** How often the connection to the servers was restored. */
  reconnects = 0

  /** Counts until the returned function is called. */
  follow(connection: Pick<ClusterConnection, 'onChange'>): () => void {
    return connection.onChange(state => {
      if (state === 'connected') this.reconnects++
    })
  }

  taken(wasKilled: boolean): void {
    if (wasKilled) this.takenFromDead++
    else this.takenInOrder++
  }
}
