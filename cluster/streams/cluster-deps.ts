/** The dependencies that most parts of a cluster's members and clients have in common. */
import type { Limits } from '#actors/limits/limits.js'
import type { Clock } from '#actors/ports/clock.js'
import type { ClusterConnection } from '../connection/connection.js'
import type { ClusterLayout } from './stream-plans.js'

export interface ClusterDeps {
  readonly connection: ClusterConnection
  readonly layout: ClusterLayout
  readonly clock: Clock
  readonly limits: Limits
}
