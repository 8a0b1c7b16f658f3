/** Sends the reports that a worker's attempts make in one turn of the event loop as one request. */

import { encodedLength, toErrorValue } from '#actors/codec/codec.ts'
import type { Api } from '#actors/contract/contract.ts'
import type { ReportResult, WorkerReport } from '#actors/contract/queues.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'

export interface ReporterDeps {
  readonly api: Pick<Api, 'report'>
  readonly clock: Clock
  readonly limits: Limits
}

export interface ReportSender {
  /** Gets a result for each report that was sent, also if the request has failed. */
  received(results: readonly ReportResult[]): void
}

export class Reporter {
  readonly #deps: ReporterDeps
  #reports: WorkerReport[] = []
  /** The sender of each report in `#reports`, at the same index. The reports of one sender are consecutive. */
  #senders: ReportSender[] = []
  #bytes = 0

  constructor(deps: ReporterDeps) {
    this.#deps = deps
  }

  /** Sends the first of the reports and as many more as fit the same request, so that they arrive in order. */
  send(reports: readonly WorkerReport[], sender: ReportSender): void {
    const { clock, limits } = this.#deps
    for (const report of reports) {
      const bytes = encodedLength(report)
      if (
        this.#reports.length >= limits.queueAttemptsPerRequestMax ||
        this.#bytes + bytes > limits.payloadBytesMax
      ) {
        // The request is full. If it has a report of this sender, the sender's other reports must not overtake that one
        // in a second request. The sender passes them again once it has its results.
        if (this.#senders.at(-1) === sender) break
        void this.#flush()
      }
      if (this.#reports.length === 0) clock.soon(() => void this.#flush())
      this.#bytes += bytes
      this.#reports.push(report)
      this.#senders.push(sender)
    }
  }

  async #flush(): Promise<void> {
    const reports = this.#reports
    const senders = this.#senders
    if (reports.length === 0) return
    this.#reports = []
    this.#senders = []
    this.#bytes = 0
    const results = await this.#request(reports)
    // Each sender gets one call, with the results of its consecutive reports from `from` up to `to`.
    for (let from = 0, to = 1; from < senders.length; to++) {
      if (senders[to] === senders[from]) continue
      senders[from]!.received(results.slice(from, to))
      from = to
    }
  }

  async #request(reports: WorkerReport[]): Promise<readonly ReportResult[]> {
    try {
      return await this.#deps.api.report({ reports })
    } catch (thrown) {
      const { code = 'Unavailable', message } = toErrorValue(thrown)
      return reports.map(() => ({ error: { code, message, retryable: code !== 'InvalidEvent' } }))
    }
  }
}
