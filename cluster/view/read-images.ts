/** Images and log floors of all shards, for the command line. */
import type { Clock } from '../../actors/clock.js'
import type { Limits } from '../../actors/limits.js'
import type { ClusterConnection } from '../connection.js'
import type { StoredImage } from '../images/image-manifest.js'
import { ImageStore } from '../images/image-store.js'
import { type LogFloor, LogFloors } from '../images/log-floor.js'
import type { ClusterLayout } from '../streams/stream-plans.js'

export interface ImageRow {
  readonly shard: number
  /** Newest first. */
  readonly images: readonly StoredImage[]
  /** Whether all chunks of these images exist. */
  readonly areWhole: boolean
  /** Absent: nothing of the shard's log was purged. */
  readonly floor?: LogFloor
}

/** One row for each shard, in their order. */
export async function readImages(deps: {
  readonly connection: ClusterConnection
  readonly layout: ClusterLayout
  readonly clock: Clock
  readonly limits: Limits
}): Promise<readonly ImageRow[]> {
  const store = new ImageStore(deps)
  const floors = new LogFloors(deps.connection, deps.layout)
  return Promise.all(
    Array.from({ length: deps.layout.shards }, async (_, shard): Promise<ImageRow> => {
      const [images, floor] = await Promise.all([store.kept(shard), floors.get(shard)])
      const whole = await store.whole(shard, images)
      return {
        shard,
        images,
        areWhole: whole.length === images.length,
        floor,
      }
    }),
  )
}
