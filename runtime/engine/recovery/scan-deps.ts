/** What the scans for pending work need of their shard. */
import type { Address } from '../../../actors/address.js'
import type { Command } from '../../../actors/command.js'
import type { Journal } from '../../../actors/journal.js'
import type { Limits } from '../../../actors/limits.js'
import type { PoolKind } from '../dispatch/slot-pools.js'
import type { Bindings } from '../step/bindings.js'
import type { ActorWork } from '../step/lost-attempts.js'

export interface ScanDeps {
  readonly journal: Journal
  readonly bindings: Bindings
  readonly limits: Limits
  /** The actor as last committed; rebuilt from its entries if the record is damaged. */
  read(address: Address): ActorWork | undefined
  /** Whether waits start when a record is committed. Then an actor with waits must count its losses at once. */
  readonly countsWaiting: boolean
  /** Whether there is room for the work of more actors and for its results. */
  hasRoom(kind: PoolKind): boolean
  /** Whether the dispatch queue overflowed and has room again. */
  wantsMore(kind: PoolKind): boolean
  /** As `wantsMore`, but resets the overflow. */
  takeOverflow(kind: PoolKind): boolean
  /** Runs the pending work of an actor whose losses are counted. */
  run(counted: ActorWork): void
  submit(command: Command): void
  warn(facts: object, message: string): void
}
