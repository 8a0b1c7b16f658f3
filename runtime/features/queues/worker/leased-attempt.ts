/**
 * An attempt on a worker: runs it as the runtime would, renews its lease, and reports in order what it does. Reports are
 * repeated for as long as the lease lasts. When the lease is lost, the function's signal is aborted. `Reporter` batches the reports of
 * all attempts of a worker.
 */

import { encodedLength, takePayload, toErrorValue } from '../../../../actors/codec/codec.js'
import type { Api } from '../../../../actors/contract/contract.js'
import type { LeasedTask, ReportResult, WorkerReport } from '../../../../actors/contract/queues.js'
import type { Limits } from '../../../../actors/limits/limits.js'
import { RECONNECT_INITIAL_MS, RECONNECT_MS_MAX } from '../../../../actors/limits/limits.js'
import { readAttemptToken } from '../../../../actors/model/attempt-token.js'
import type { ActorEvent, Outcome } from '../../../../actors/model/command.js'
import type { ActivitySource } from '../../../../actors/model/logic.js'
import { joinTrace } from '../../../../actors/model/trace-context.js'
import type { BlobStore } from '../../../../actors/ports/blobs.js'
import type { Clock } from '../../../../actors/ports/clock.js'
import { admitPayload } from '../../../client/handle/admission.js'
import { Attempt } from '../../../engine/dispatch/attempt.js'
import type { ActivityHooks } from '../../../engine/shared/hooks.js'
import type { Observer } from '../../../engine/shared/observer.js'
import type { AttemptRequest } from '../../../engine/step/attempt-commands.js'
import type { HostLogger } from '../../../util/default-logger.js'

const RENEWALS_PER_LEASE = 3

export interface LeaseDeps {
  readonly clock: Clock
  readonly limits: Limits
  readonly logger: HostLogger
  readonly hooks?: ActivityHooks
  readonly observer?: Pick<Observer, 'attempt'> | undefined
  readonly reporter: Reporter
  readonly blobs: BlobStore
  /** Called once, when there is nothing more to report. */
  closed(attempt: LeasedAttempt): void
}

export class LeasedAttempt {
  readonly attempt: Attempt
  readonly #task: LeasedTask
  readonly #deps: LeaseDeps
  #unsent: WorkerReport[] = []
  #isSending = false
  #isClosed = false
  #cancelRenewal: (() => void) | undefined
  #cancelExpiry: (() => void) | undefined

  constructor(task: LeasedTask, source: ActivitySource, deps: LeaseDeps) {
    this.#task = task
    this.#deps = deps
    const request = attemptRequestOf(task, source)
    this.attempt = new Attempt(
      request,
      {
        clock: deps.clock,
        limits: deps.limits,
        blobs: deps.blobs,
        logger: deps.logger,
        hooks: deps.hooks,
        emit: (_, event) => this.#emit(event),
        beat: (_, details) => this.#report({ type: 'beat', details }),
        ended: (_, outcome) => this.#ended(outcome),
        handedOff: attempt => {
          attempt.leave()
          this.#report({ type: 'handOff' })
        },
      },
      deps.observer?.attempt(request),
    )
    this.#renewed()
  }

  /** Returns an attempt that was not started to its queue. */
  release(): void {
    this.attempt.leave()
    this.#ended(undefined)
  }

  /** Aborts the function's signal if it still runs, and reports nothing more. */
  close(reason: string): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#cancelRenewal?.()
    this.#cancelExpiry?.()
    if (!this.attempt.isOver) this.attempt.cancel(reason)
    this.#deps.closed(this)
  }

  #renewed(): void {
    const { clock } = this.#deps
    const { leaseMs } = this.#task
    this.#cancelRenewal?.()
    this.#cancelExpiry?.()
    this.#cancelRenewal = clock.after(leaseMs / RENEWALS_PER_LEASE, () => {
      if (!this.attempt.isOver) this.#report({ type: 'beat' })
    })
    this.#cancelExpiry = clock.after(leaseMs, () => {
      this.#warn('the lease of an attempt could not be renewed in time', { leaseMs })
      this.close('the lease of this attempt has expired')
    })
  }

  /** Live events are best effort: they are dropped when too many wait or their request fails. */
  #emit(event: ActorEvent): void {
    const { limits } = this.#deps
    if (this.#unsent.length < limits.eventsWaitingMax)
      this.#report({
        type: 'emit',
        event: admitPayload(this.#task.actor, 'an event', event, limits, takePayload),
      })
  }

  #ended(outcome: Outcome | undefined): void {
    if (outcome === undefined) this.#report({ type: 'release', lease: this.#task.lease })
    else if (outcome.status === 'done') this.#report({ type: 'done', output: outcome.output })
    else if (outcome.status === 'error') {
      const { error, retry, retryAfterMs, stack, heartbeat } = outcome
      if (heartbeat !== undefined) this.#report({ type: 'beat', details: heartbeat })
      this.#report({ type: 'done', error: { ...error, retry, retryAfterMs, stack } })
    }
  }

  #report(report: Omit<WorkerReport, 'token'>): void {
    this.#unsent.push({ token: this.#task.token, ...report })
    if (!this.#isSending) void this.#sendAll()
  }

  async #sendAll(): Promise<void> {
    const { clock, reporter } = this.#deps
    this.#isSending = true
    let pauseMs = RECONNECT_INITIAL_MS
    while (this.#unsent.length > 0 && !this.#isClosed) {
      const results = await reporter.send(this.#unsent)
      const again = this.#unsent
        .splice(0, results.length)
        .filter((report, at) => !this.#handleResult(report, results[at]!))
      if (again.length === 0) continue
      this.#unsent = [...again, ...this.#unsent]
      await new Promise<void>(resolve => clock.after(pauseMs, resolve))
      pauseMs = Math.min(2 * pauseMs, RECONNECT_MS_MAX)
    }
    this.#isSending = false
    if (this.attempt.isOver) this.close('the attempt has ended')
  }

  /** False if the report must be sent again. */
  #handleResult({ type }: WorkerReport, { error, stop }: ReportResult): boolean {
    if (this.#isClosed) return true
    if (error === undefined) {
      if (type === 'beat') this.#renewed()
      if (stop === true) this.attempt.requestStop()
    } else if (error.code === 'NotFound') this.close('the actor no longer waits for this activity')
    else if (error.retryable) return type === 'emit'
    else this.#warn('the runtime refused a report about an attempt', { type, error })
    return true
  }

  #warn(message: string, fields: object): void {
    const { actor, activity, attempt } = this.#task
    this.#deps.logger.warn({ actor, activity, attempt, ...fields }, message)
  }
}

/** The function is the worker's; the policy is that of the actor's definition. */
function attemptRequestOf(task: LeasedTask, source: ActivitySource): AttemptRequest {
  const {
    input,
    attempt,
    lastHeartbeat: heartbeat,
    timeoutMs: attemptMs,
    heartbeatMs,
    once,
    nonRetryable,
  } = task
  return {
    token: readAttemptToken(task.token),
    task: { input, attempt, state: 'elsewhere', heartbeat },
    source: { ...source, policy: { ...source.policy, attemptMs, heartbeatMs, once, nonRetryable } },
    src: task.activity,
    deadlineAt: Number.POSITIVE_INFINITY,
    trace: joinTrace(task),
  }
}

interface Unsent {
  readonly report: WorkerReport
  resolve(result: ReportResult): void
}

export interface ReporterDeps {
  readonly api: Pick<Api, 'report'>
  readonly clock: Clock
  readonly limits: Limits
}

/** Sends the reports that a worker's attempts make in one turn of the event loop as one request. */
export class Reporter {
  readonly #deps: ReporterDeps
  #batch: Unsent[] = []
  #bytes = 0

  constructor(deps: ReporterDeps) {
    this.#deps = deps
  }

  /** Sends the first of the reports and as many more as fit the same request, so that they arrive in order. Never rejects. */
  send(reports: readonly WorkerReport[]): Promise<ReportResult[]> {
    const { clock, limits } = this.#deps
    const results: Promise<ReportResult>[] = []
    for (const report of reports) {
      const bytes = encodedLength(report)
      if (this.#batch.length >= limits.queueBatchMax || this.#bytes + bytes > limits.payloadBytesMax) {
        if (results.length > 0) break
        void this.#flush()
      }
      if (this.#batch.length === 0) clock.soon(() => void this.#flush())
      this.#bytes += bytes
      results.push(new Promise(resolve => this.#batch.push({ report, resolve })))
    }
    return Promise.all(results)
  }

  async #flush(): Promise<void> {
    const batch = this.#batch
    if (batch.length === 0) return
    this.#batch = []
    this.#bytes = 0
    try {
      const results = await this.#deps.api.report({ reports: batch.map(({ report }) => report) })
      for (const [at, { resolve }] of batch.entries()) resolve(results[at]!)
    } catch (thrown) {
      const { code = 'Unavailable', message } = toErrorValue(thrown)
      for (const { resolve } of batch)
        resolve({ error: { code, message, retryable: code !== 'InvalidEvent' } })
    }
  }
}
