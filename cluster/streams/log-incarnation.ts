/**
 * The incarnation of the log: a number that grows whenever the log's stream was recreated. It is part of every subject of the log
 * and of every position in it. The bucket of shards holds it together with the creation time of its stream.
 */
import type { StreamInfo } from '@nats-io/jetstream'
import { type KV, Kvm } from '@nats-io/kv'
import { SetupError, UnavailableError } from '../../actors/errors.js'
import type { ClusterConnection } from '../connection.js'
import { journalSubject, type Names } from '../names.js'

interface LogIncarnation {
  readonly incarnation: number
  /** When the stream was created. */
  readonly created: string
}

const KEY = 'log'
/** Other members may write at the same time; each failure means that one of them has succeeded. */
const TRIES_MAX = 10

/**
 * @param recreatedAbove absent: a stream that was recreated is refused. Given: a new incarnation begins, above that number. It also
 * begins when the number is known but the log is empty, since the bucket may then be older than the log.
 * @throws SetupError `StreamMismatch`.
 */
export async function incarnationOf(
  connection: ClusterConnection,
  names: Names,
  journal: StreamInfo,
  recreatedAbove: number | undefined,
): Promise<number> {
  const bucket = await new Kvm(connection.js).open(names.shardsBucket)
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const entry = await bucket.get(KEY)
    const known = entry === null || entry.operation !== 'PUT' ? undefined : entry.json<LogIncarnation>()
    if (known?.created === journal.created) {
      const isWhole = recreatedAbove === undefined || recreatedAbove < known.incarnation
      if (isWhole || (await lastIn(connection, names)) > 0) return known.incarnation
    }
    if (known !== undefined && recreatedAbove === undefined) throw remade(names, known, journal)
    const last = known?.incarnation ?? (await lastIn(connection, names))
    const isForgotten = last === 0 && recreatedAbove !== undefined
    const above = Math.max(recreatedAbove ?? 0, isForgotten ? aboveAll(journal) : 0)
    const next = {
      incarnation: known === undefined ? Math.max(last, above + 1) : Math.max(last, above) + 1,
      created: journal.created,
    }
    if (await wrote(bucket, next, entry?.revision ?? 0)) return next.incarnation
  }
  throw new UnavailableError(
    `bucket ${names.shardsBucket}: expected to write '${KEY}' within ${TRIES_MAX} tries, found it changed each time`,
  )
}

/**
 * For a recreated log when the servers do not remember the old one: a member that joins later must find an incarnation above that
 * of its journals, which may be newer than those of the first member. Seconds since 1970.
 */
function aboveAll({ created }: StreamInfo): number {
  return Math.floor(Date.parse(created) / 1000)
}

async function wrote(bucket: KV, next: LogIncarnation, revision: number): Promise<boolean> {
  try {
    await bucket.put(KEY, JSON.stringify(next), { previousSeq: revision })
    return true
  } catch (error) {
    if (await bucket.get(KEY).then(entry => (entry?.revision ?? 0) !== revision)) return false
    throw error
  }
}

/** The newest incarnation found in the log itself, for a bucket that was lost. 0 for an empty log. */
async function lastIn(connection: ClusterConnection, names: Names): Promise<number> {
  const last = await connection.jsm.streams.getMessage(names.journalStream, {
    last_by_subj: `${names.name}.j.>`,
  })
  return last === null ? 0 : (journalSubject(last.subject)?.incarnation ?? 0)
}

function remade(names: Names, known: LogIncarnation, journal: StreamInfo): SetupError {
  return new SetupError(
    'StreamMismatch',
    `stream ${names.journalStream}: expected the one made at ${known.created} (log ${known.incarnation}), found one made at ${journal.created}: it was deleted and recreated, or restored from another backup`,
    {
      stream: names.journalStream,
      field: 'created',
      expected: known.created,
      found: journal.created,
      incarnation: known.incarnation,
    },
  )
}
