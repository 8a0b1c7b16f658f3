/** Sends the reports that a worker's attempts make in one turn of the event loop as one request. */
import type { Clock } from '../../actors/clock.js'
import { encodedLength, toErrorValue } from '../../actors/codec.js'
import type { Api } from '../../actors/contract.js'
import type { Limits } from '../../actors/limits.js'
import type { ReportResult, WorkerReport } from '../../actors/queues.js'

interface Unsent {
  readonly report: WorkerReport
  resolve(result: ReportResult): void
}

export interface ReporterDeps {
  readonly api: Pick<Api, 'report'>
  readonly clock: Clock
  readonly limits: Limits
}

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
