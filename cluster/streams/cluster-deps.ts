/** The dependencies that most parts of a cluster's members and clients have in common. */
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { ClusterConnection } from '../connection/connection.ts'
import type { ClusterLayout } from './stream-plans.ts'

export interface ClusterDeps {
  readonly connection: ClusterConnection
  readonly layout: ClusterLayout
  readonly clock: Clock
  readonly limits: Limits
}
