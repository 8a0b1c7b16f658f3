/**
 * Fills a cluster as if it had run for a long time: many orders, a tenth of them active, in checkpoints and in the tail of
 * the log.
 *
 * The journals are filled without running the orders (fill.ts), each order with only its last entry, and the
 * checkpoints omit history. Only the last commit of a shard goes through the cluster's log, which therefore looks as it
 * does after a purge. The orders differ only in their ids, so they compress better than real ones. Checkpoints are made
 * and stored one at a time, by the code that a member uses.
 */

import { openSync, readSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { type Limits, limits as usual } from '#actors/limits/limits.ts'
import type { CheckpointMetadata } from '#actors/ports/checkpoint.ts'
import {
  CheckpointStore,
  ClusterCommitLog,
  type ClusterConnection,
  type ClusterLayout,
  connectCluster,
  prepareStreams,
  shardOf,
} from '#cluster/index.ts'
import { CheckpointFiles, commitForm, openJournal } from '#journal/index.ts'
import { thisProcess } from '#runtime/compose.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { BenchOptions } from '../bench.ts'
import { commitOf, markIndexed, ORDERS_A_COMMIT, type Recorded, recordOrder, WAITING_EVERY } from '../fill.ts'
import { order, orderOf } from '../order-machine.ts'
import { round } from '../statistics.ts'

const TENTHS = 10
/** Checkpoints are not throttled here. */
const LIMITS: Limits = { ...usual, checkpointBytesPerSecond: Number.MAX_SAFE_INTEGER }

interface Options extends Pick<BenchOptions, 'directory' | 'progress'> {
  readonly actors: number
  readonly shards: number
}

/** Returns statistics of the fill, and one active order from each shard that has any. */
export async function fillCluster(servers: string, options: Options) {
  const connection = await connectCluster({ servers }, 'filler')
  try {
    const layout = await prepareStreams(connection, undefined, { shards: options.shards })
    return await new BatchBuilder(connection, layout, options).run()
  } finally {
    await connection.close()
  }
}

function lastEntries({ orderId, waiting, ended }: Recorded): Recorded {
  const last = ({ entries, last }: Recorded['ended']) => ({ entries: entries.slice(-1), last })
  return { orderId, waiting: last(waiting), ended: last(ended) }
}

/** Builds the state that exists before a member starts: journals, the tail of the log, and checkpoints. */
class BatchBuilder {
  readonly #connection: ClusterConnection
  readonly #layout: ClusterLayout
  readonly #options: Options
  readonly #log: ClusterCommitLog
  readonly #files = new CheckpointFiles()

  constructor(connection: ClusterConnection, layout: ClusterLayout, options: Options) {
    this.#connection = connection
    this.#layout = layout
    this.#options = options
    const deps = { connection, layout, form: commitForm, clock: new SystemClock(), limits: LIMITS }
    this.#log = new ClusterCommitLog({ ...deps, member: 'filler' })
  }

  async run() {
    const { shards, progress, directory } = this.#options
    const recorded = lastEntries(await recordOrder(join(directory, 'recorded')))
    const numbers = this.#numbers()
    const [since, waiting] = [performance.now(), new Map<number, string>()]
    let checkpointMs = 0
    const checkpoints = { bytes: 0, journalBytes: 0 }
    for (const [shard, mine] of numbers.entries()) {
      if (shard % Math.ceil(shards / TENTHS) === 0) progress(`filling: shard ${shard} of ${shards}`)
      const one = mine.find(n => n % WAITING_EVERY === 0)
      if (one !== undefined) waiting.set(shard, orderOf(one).orderId)
      const path = join(directory, `filled-${shard}`)
      await this.#fill(shard, mine, recorded, path)
      const began = performance.now()
      const metadata = await this.#checkpoint(shard, path)
      checkpoints.bytes += metadata.bytes
      checkpoints.journalBytes += metadata.journalBytes
      checkpointMs += performance.now() - began
      rmSync(path, { recursive: true })
    }
    return {
      waiting: [...waiting.values()],
      fillSeconds: round((performance.now() - since - checkpointMs) / 1000),
      checkpointSeconds: round(checkpointMs / 1000),
      checkpointsMb: round(checkpoints.bytes / 2 ** 20),
      unpackedMb: round(checkpoints.journalBytes / 2 ** 20),
    }
  }

  /** The order numbers, grouped by shard. */
  #numbers(): readonly (readonly number[])[] {
    const { shards, actors } = this.#options
    const numbers: number[][] = Array.from({ length: shards }, () => [])
    for (let n = 0; n < actors; n++) numbers[shardOf(`order/${orderOf(n).orderId}`, shards)]!.push(n)
    return numbers
  }

  async #fill(shard: number, mine: readonly number[], recorded: Recorded, path: string): Promise<void> {
    const holder = { ...thisProcess(), since: Date.now() }
    const journal = openJournal({ path, holder, durability: 'normal' })
    try {
      for (let first = 1; first < mine.length; first += ORDERS_A_COMMIT)
        await journal.append(commitOf(recorded, journal.position, mine.slice(first, first + ORDERS_A_COMMIT)))
      const commit = commitOf(recorded, journal.position, mine.slice(0, 1))
      const log = await this.#log.claim(shard, 1, undefined)
      if (log === undefined) throw new Error(`shard ${shard} was claimed by another`)
      await journal.append(commit, await log.append(commit))
      log.release()
      markIndexed(journal, order)
      journal.materialize()
    } finally {
      journal.close()
    }
  }

  async #checkpoint(shard: number, path: string): Promise<CheckpointMetadata> {
    const file = `${path}.checkpoint`
    const metadata = await this.#files.pack(path, file, { withHistory: false })
    const fd = openSync(file, 'r')
    const deps = {
      connection: this.#connection,
      layout: this.#layout,
      clock: new SystemClock(),
      limits: LIMITS,
    }
    await new CheckpointStore(deps).store(
      shard,
      { metadata, member: 'filler', before: 0 },
      async (offset, bytes) => {
        const chunk = Buffer.allocUnsafe(bytes)
        readSync(fd, chunk, 0, bytes, offset)
        return chunk
      },
    )
    rmSync(file)
    return metadata
  }
}
