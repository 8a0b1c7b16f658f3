/**
 * A circuit breaker for a provider. When most requests fail, it rejects all requests for a while, then lets one through
 * as a probe. If the probe fails, it waits longer; if not, it closes. Rejected requests get BrokenCircuit, which
 * activities retry like any other error.
 *
 * There is one for each provider in each process, and its state is not stored. A refusal, such as a declined card, is
 * an answer and not a failure.
 */
import {
  BrokenCircuitError,
  CircuitState,
  circuitBreaker,
  ExponentialBackoff,
  handleWhen,
  SamplingBreaker,
} from 'cockatiel'
import { NonRetryableError } from 'perdure'

/**
 * It opens when more than this share of requests fails over some seconds with a minimum rate. The number of consecutive
 * failures would not work: many requests that were sent together time out together, although as many others are
 * answered.
 */
const failing = { threshold: 0.6, duration: 5_000, minimumRps: 2 }

/** Time for which it stays open: at first, and at most. */
const openMs = { initialDelay: 100, maxDelay: 2_000 }

const names = {
  [CircuitState.Closed]: 'closed',
  [CircuitState.Open]: 'open',
  [CircuitState.HalfOpen]: 'half open',
  [CircuitState.Isolated]: 'open',
} as const

export type CircuitName = (typeof names)[CircuitState]

/** The provider was not called, since it failed too often recently. */
class CircuitOpenError extends Error {
  readonly code = 'BrokenCircuit'

  constructor() {
    super('not asked, since the circuit of its provider is open')
    this.name = 'CircuitOpenError'
  }
}

function isRefusal(error: unknown): boolean {
  return (
    error instanceof NonRetryableError ||
    ['CardDeclined', 'AlreadyHandedOver', 'Refused'].includes(Object(error).code)
  )
}

export class CircuitBreaker {
  readonly #policy = circuitBreaker(
    handleWhen(error => !isRefusal(error)),
    { breaker: new SamplingBreaker(failing), halfOpenAfter: new ExponentialBackoff(openMs) },
  )

  /** @param onChange called when the state changes. */
  constructor(onChange: (state: CircuitName) => void) {
    this.#policy.onStateChange(state => onChange(names[state]))
  }

  get state(): CircuitName {
    return names[this.#policy.state]
  }

  /** @throws CircuitOpenError when it is open, or what the call throws. */
  async run<Result>(call: () => Promise<Result>): Promise<Result> {
    // While the probe runs, other calls fail at once. Otherwise they would all wait for a probe that hangs, and leave
    // no room for the calls to other providers.
    if (this.state === 'half open') throw new CircuitOpenError()
    try {
      return await this.#policy.execute(call)
    } catch (error) {
      throw error instanceof BrokenCircuitError ? new CircuitOpenError() : error
    }
  }
}
