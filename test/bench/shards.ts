/**
 * Several shards in one process, as in a cluster member: each has its own host and journal, and all share one clock. An
 * actor's key determines its shard.
 */

import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { limits } from '#actors/limits/limits.ts'
import { type Durability, openJournal } from '#journal/index.ts'
import { thisProcess } from '#runtime/compose.ts'
import type { Shard } from '#runtime/core/shard/shard-service.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import { quietLogger } from '#runtime/core/util/default-logger.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import type { Actors } from './clients.ts'
import { order } from './order-machine.ts'

export class Shards implements Actors {
  readonly #runtimes: readonly EmbeddedRuntime[]
  readonly actor: Actors['actor'] = (definition, key) => {
    const runtime = this.#runtimes[crc32(key) % this.#runtimes.length]!
    return runtime.actor(definition, key)
  }

  constructor(count: number, directory: string, durability: Durability) {
    const clock = new SystemClock()
    const logger = quietLogger()
    const holder = { ...thisProcess(), since: clock.now() }
    this.#runtimes = Array.from({ length: count }, (_, index) => {
      const path = join(directory, `shard-${index}`)
      return new EmbeddedRuntime({
        actors: [order],
        clock,
        limits,
        logger,
        mintId: mintCommandId,
        openJournal: () => openJournal({ path, holder, durability, limits }),
      })
    })
  }

  get all(): readonly Shard[] {
    return this.#runtimes.map(runtime => runtime.shard)
  }

  async stop(): Promise<void> {
    await Promise.all(this.#runtimes.map(runtime => runtime.stop()))
  }
}
