/** The dependencies that most parts of a runtime, a client or a worker have in common. */
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import type { HostLogger } from './default-logger.ts'

export interface HostDeps {
  readonly clock: Clock
  readonly limits: Limits
  readonly logger: HostLogger
}
