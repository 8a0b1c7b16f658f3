/**
 * Decides when a replica needs a snapshot. The directory notes the last one that Perdure has scheduled. Any other snapshot, such as that
 * of an earlier release, may have raced with a WAL checkpoint, and so is followed by a new one at once.
 */
import { readFileSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type LitestreamOptions, replicaId } from './litestream.js'

const UNIT_MS: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1_000, ms: 1 }

/** Litestream validates it: a duration of Go such as `1h30m`, or nanoseconds. */
function intervalMsOf({ config }: LitestreamOptions): number {
  const interval: unknown = Object(config?.snapshot).interval ?? '24h'
  if (typeof interval === 'number') return interval / 1e6
  const parts = [...String(interval).matchAll(/([\d.]+)([^\d.]+)/g)]
  return parts.reduce((ms, [, count, unit = '']) => ms + Number(count) * (UNIT_MS[unit] ?? 0), 0)
}

export class SnapshotSchedule {
  readonly #file: string
  readonly #intervalMs: number
  #last: { readonly transaction: number; readonly at: number } | undefined
  #postponedTo = 0

  constructor(options: LitestreamOptions, directory: string) {
    this.#file = join(directory, `snapshot-${replicaId(options.replica).slice(0, 16)}`)
    this.#intervalMs = intervalMsOf(options)
    try {
      this.#last = JSON.parse(readFileSync(this.#file, 'utf8'))
    } catch {
      // A lost note costs only a snapshot.
    }
  }

  /** @param newest `Litestream.newestSnapshot` */
  isDue(newest: number): boolean {
    if (performance.now() < this.#postponedTo) return false
    return this.#last?.transaction !== newest || Math.abs(Date.now() - this.#last.at) >= this.#intervalMs
  }

  request(): void {
    this.#last = undefined
    this.#postponedTo = 0
  }

  postpone(msMax: number): void {
    this.#postponedTo = performance.now() + Math.min(msMax, this.#intervalMs)
  }

  async noteMade(transaction: number): Promise<void> {
    this.#last = { transaction, at: Date.now() }
    await writeFile(this.#file, JSON.stringify(this.#last))
  }
}
