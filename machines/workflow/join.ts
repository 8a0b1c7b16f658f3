/**
 * An `all`, `allSettled`, `race` or `shield` in progress. It begins its branches in order, as many at once as allowed, and
 * ends when none is running. A `shield` has one branch, which it never stops.
 */
import type { Claim } from './mailbox.js'
import type { Request } from './steps.js'
import type { Step } from './types.js'
import type { Resumption, Settled } from './unwinding.js'

export type JoinRequest = Extract<Request, { kind: 'all' | 'allSettled' | 'race' | 'shield' }>

export interface JoinHost<Branch> {
  /** `ended` is called later, with the events within the branch's result that no code has received. */
  begin(
    steps: Step<unknown>,
    isPlain: boolean,
    ended: (result: Settled, claims: readonly Claim[]) => void,
  ): Branch
  stop(branch: Branch): void
  /** The results with these events are dropped. */
  release(claims: readonly Claim[]): void
  /** @param cleanUpFailure the last error of a branch that was stopped */
  ended(result: Resumption, claims: readonly Claim[], cleanUpFailure: Settled | undefined): void
}

export class Join<Branch> {
  readonly running = new Set<Branch>()
  readonly #request: JoinRequest
  readonly #host: JoinHost<Branch>
  readonly #results: unknown[]
  #claims: Claim[] = []
  #begun = 0
  #decided: Resumption | undefined
  #cleanUpFailure: Settled | undefined

  constructor(request: JoinRequest, host: JoinHost<Branch>) {
    this.#request = request
    this.#host = host
    this.#results = new Array(request.steps.length)
  }

  get isShield(): boolean {
    return this.#request.kind === 'shield'
  }

  start(): void {
    const { steps, concurrency } = this.#request
    while (this.#begun < Math.min(concurrency, steps.length)) this.#beginNext()
    this.#endIfIdle()
  }

  /** Stops all branches, and ends when they have ended. A `shield` ends with its result all the same. */
  stop(): void {
    if (!this.isShield) this.#decide('stop')
  }

  #beginNext(): void {
    const index = this.#begun++
    const { steps, arePlain } = this.#request
    const branch = this.#host.begin(steps[index]!, arePlain[index]!, (result, claims) => {
      this.running.delete(branch)
      if (this.#decided === undefined) this.#take(index, result, claims)
      else if (!result.ok) this.#cleanUpFailure = result
      else this.#host.release(claims)
      this.#endIfIdle()
    })
    this.running.add(branch)
  }

  #take(index: number, result: Settled, claims: readonly Claim[]): void {
    const { kind, steps, names } = this.#request
    for (const claim of claims) this.#claims.push(claim)
    if (kind === 'allSettled')
      this.#results[index] = result.ok
        ? { status: 'fulfilled', value: result.value }
        : { status: 'rejected', reason: result.error }
    else if (!result.ok || kind === 'shield') return this.#decide(result)
    else if (kind === 'race')
      return this.#decide({ ok: true, value: { first: names![index], value: result.value } })
    else this.#results[index] = result.value
    if (this.#begun < steps.length) this.#beginNext()
  }

  #decide(result: Resumption): void {
    this.#decided = result
    if (result === 'stop' || !result.ok) {
      this.#host.release(this.#claims)
      this.#claims = []
    }
    for (const branch of this.running) this.#host.stop(branch)
  }

  #endIfIdle(): void {
    if (this.running.size > 0) return
    this.#host.ended(this.#decided ?? { ok: true, value: this.#results }, this.#claims, this.#cleanUpFailure)
  }
}
