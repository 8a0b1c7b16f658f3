/** Logs background work that is retried without a limit: once for each reason, and only if it fails several times in a row. */
import { toErrorValue } from '#actors/codec/codec.ts'
import type { HostLogger } from './default-logger.ts'

/** After how many failures in a row a warning is logged. Fewer are usual while a shard moves or a server restarts. */
const FAILURES_MIN = 3

export class RepeatedFailures {
  readonly #logger: HostLogger
  readonly #failing = new Map<string, { count: number; logged?: string }>()

  constructor(logger: HostLogger) {
    this.#logger = logger
  }

  /** Resolves with undefined if the attempt fails. @param work completes "could not" */
  async watch<Result>(work: string, attempt: Promise<Result>): Promise<Result | undefined> {
    try {
      const result = await attempt
      this.succeeded(work)
      return result
    } catch (error) {
      this.failed(work, error)
      return undefined
    }
  }

  succeeded(work: string): void {
    this.#failing.delete(work)
  }

  failed(work: string, error: unknown): void {
    const failures = this.#failing.getOrInsert(work, { count: 0 })
    const { message: reason } = toErrorValue(error)
    if (++failures.count < FAILURES_MIN || reason === failures.logged) return
    failures.logged = reason
    this.#logger.warn({ reason }, `could not ${work}: this is retried`)
  }
}
