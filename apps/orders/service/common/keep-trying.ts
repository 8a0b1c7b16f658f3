/**
 * Retries the setup of a consumer group until it succeeds. A shard that is away must not keep a member from serving the
 * other shards.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { PerdureError } from 'perdure'

const waitMsMax = 30_000

/** @throws IdConflict if the group exists with other events, which no wait changes */
export async function keepTrying<Result>(group: string, setUp: () => Promise<Result>): Promise<Result> {
  for (let waitMs = 250; ; waitMs = Math.min(2 * waitMs, waitMsMax)) {
    try {
      return await setUp()
    } catch (error) {
      if (error instanceof PerdureError && error.code === 'IdConflict') throw error
      console.warn(`The consumer group '${group}' will be set up again: ${error}`)
      await sleep(waitMs)
    }
  }
}
