/** What people and the command line are shown about members. */
import type { LivingMember } from './failure-detector.js'
import type { ShardTable } from './shard-table.js'

export interface MemberView {
  readonly id: string
  readonly since: number
  readonly program: string
  readonly host: string
  readonly pid: number
  readonly versions: Readonly<Record<string, string>>
  readonly weight: number
  /** It gets no shards because it is leaving, or because its clock is wrong. */
  readonly draining: boolean
  readonly skewed: boolean
  /** Time since its last heartbeat was seen, in ms. */
  readonly silentMs: number
  /** The shards it owns according to the table of shards. */
  readonly shards: readonly number[]
}

/** @param now by the steady clock. */
export function viewsOf(members: readonly LivingMember[], table: ShardTable, now: number): MemberView[] {
  return members.map(({ record, session, observedMs }) => {
    const { id, since, program, host, pid, versions, weight, draining, skewed } = record
    const shards = Array.from({ length: table.shards }, (_, shard) => shard).filter(shard => {
      const entry = table.get(shard)?.value
      return entry?.owner === id && entry.life === session
    })
    const about = { id, since, program, host, pid, versions, weight, draining, skewed }
    return { ...about, silentMs: now - observedMs, shards }
  })
}
