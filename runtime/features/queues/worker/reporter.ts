/** Sends the reports that a worker's attempts make in one turn of the event loop as one request. */

import { encodedLength, toErrorValue } from '../../../../actors/codec/codec.js'
import type { Api } from '../../../../actors/contract/contract.js'
import type { ReportResult, WorkerReport } from '../../../../actors/contract/queues.js'
import type { Limits } from '../../../../actors/limits/limits.js'
import type { Clock } from '../../../../actors/ports/clock.js'

export interface ReporterDeps {
  readonly api: Pick<Api, 'report'>
  readonly clock: Clock
  readonly limits: Limits
}

/** Consecutive reports of one attempt in a request. */
interface Part {
  readonly count: number
  receive(results: readonly ReportResult[]): void
}

export class Reporter {
  readonly #deps: ReporterDeps
  #reports: WorkerReport[] = []
  #parts: Part[] = []
  #bytes = 0

  constructor(deps: ReporterDeps) {
    this.#deps = deps
  }

  /**
   * Sends the first of the reports and as many more as fit the same request, so that they arrive in order.
   * @param receive gets a result for each report that was sent, also if the request fails
   */
  send(reports: readonly WorkerReport[], receive: Part['receive']): void {
    const { clock, limits } = this.#deps
    let count = 0
    for (const report of reports) {
      const bytes = encodedLength(report)
      if (this.#reports.length >= limits.queueBatchMax || this.#bytes + bytes > limits.payloadBytesMax) {
        if (count > 0) break
        void this.#flush()
      }
      if (this.#reports.length === 0) clock.soon(() => void this.#flush())
      this.#bytes += bytes
      this.#reports.push(report)
      count++
    }
    this.#parts.push({ count, receive })
  }

  async #flush(): Promise<void> {
    const reports = this.#reports
    const parts = this.#parts
    if (reports.length === 0) return
    this.#reports = []
    this.#parts = []
    this.#bytes = 0
    const results = await this.#request(reports)
    let from = 0
    for (const { count, receive } of parts) {
      receive(results.slice(from, from + count))
      from += count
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
