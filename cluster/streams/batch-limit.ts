/**
 * Finds out how many messages the servers accept in an atomic batch. Only their configuration says so, and the error for a larger
 * batch: so one message is sent with a very high number in a batch that does not exist. It is refused, and the error has the limit.
 */
import { headers } from '@nats-io/transport-node'
import type { Limits } from '../../actors/limits.js'
import type { ClusterConnection } from '../connection.js'
import type { Names } from '../names.js'

/** Above any limit. */
const PROBE_SEQUENCE = 1_000_000_000
const TOO_LARGE_CODE = 10199
/** Default limit of the servers. */
const DEFAULT_BATCH_MESSAGES = 1_000

export async function batchMessagesMax(
  { nc }: ClusterConnection,
  names: Names,
  { clusterAckMs }: Pick<Limits, 'clusterAckMs'>,
): Promise<number> {
  const head = headers()
  head.set('Nats-Batch-Id', 'limit')
  head.set('Nats-Batch-Sequence', `${PROBE_SEQUENCE}`)
  head.set('Nats-Batch-Commit', '1')
  try {
    const answer = await nc.request(names.commit(0, 0), '', { headers: head, timeout: clusterAckMs })
    const { error } = answer.json<{ error?: { err_code: number; description: string } }>()
    const named = error?.err_code === TOO_LARGE_CODE ? /\d+/.exec(error.description)?.[0] : undefined
    return named === undefined ? DEFAULT_BATCH_MESSAGES : Number(named)
  } catch {
    return DEFAULT_BATCH_MESSAGES
  }
}
