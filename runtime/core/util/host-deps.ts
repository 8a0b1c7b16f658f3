/** The dependencies that most parts of a runtime, a client or a worker have in common. */
import type { Limits } from '#actors/limits/limits.js'
import type { Clock } from '#actors/ports/clock.js'
import type { HostLogger } from './default-logger.js'

export interface HostDeps {
  readonly clock: Clock
  readonly limits: Limits
  readonly logger: HostLogger
}
