/**
 * The pause of a cluster is a key in the members bucket. That is the stream of the heartbeats, so a member knows of a pause before it
 * has joined, and before it learns of a death that came later.
 */
import type { KV } from '@nats-io/kv'
import type { Pause } from '../../actors/contract/views.js'
import { FIRST_FORMAT, FORMAT_OF } from '../../actors/model/formats.js'
import { type Revised, updateKey } from './buckets.js'
import type { MemberInfo } from './member-record.js'

/** No member can have this id. */
export const PAUSE_KEY = 'cluster.pause'

export interface PauseRecord {
  readonly pause?: Pause | undefined
}

/** Keeps a pause that is there. It writes in any case, since what it has read may be out of date. */
export function writeClusterPause(kv: KV, wanted: Pause | undefined): Promise<Revised<PauseRecord>> {
  return updateKey<PauseRecord>(kv, PAUSE_KEY, known => ({ pause: wanted && (known?.pause ?? wanted) }))
}

export function ignoresPauses({ format = FIRST_FORMAT }: Pick<MemberInfo, 'format'>): boolean {
  return format < FORMAT_OF.pauses
}
