/** Checks a shard's journal against the streams, as a takeover does, but without changing anything. */
import { LogMismatchError } from '#actors/errors/errors.ts'
import type { InboxPosition } from '#actors/model/commit.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { assertLogNotReplaced, assertPosition, followCommits, type ReaderDeps } from '#cluster/index.ts'
import { assertNext } from '../shards/replicated-log.ts'

export interface JournalEnd extends Pick<Journal, 'position' | 'logPosition'> {
  /** How far the shard has read each of its inboxes, according to the journal. */
  readonly taken: readonly InboxPosition[]
}

/**
 * Resolves with undefined if the log holds the journal's last commit and all later ones, and the inboxes can be read
 * on.
 * @throws the servers' error, or one when they do not reply.
 */
export async function findMismatch(
  deps: ReaderDeps,
  shard: number,
  end: JournalEnd,
): Promise<LogMismatchError | undefined> {
  const { commandsStream, journalStream } = deps.layout.names
  try {
    // A journal without a commit has no position by which a replaced log would be noticed.
    if (end.logPosition === undefined) await assertLogNotReplaced(deps, shard)
    for (const position of await readLatestPositions(deps, shard, end)) {
      // The inbox `sends` has the messages from other shards, which travel in the log's stream. A sequence of 0 means
      // that nothing was read yet.
      const stream = position.inbox === 'commands' ? commandsStream : journalStream
      if (position.sequence > 0) await assertPosition(deps.connection, stream, shard, position)
    }
    return undefined
  } catch (error) {
    if (error instanceof LogMismatchError) return error
    throw error
  }
}

/**
 * Returns the shard's latest read positions, by reading the log's commits after the journal's end. The journal's own
 * positions may be outdated, since a later owner purges the commands that it has read.
 */
async function readLatestPositions(
  deps: ReaderDeps,
  shard: number,
  end: JournalEnd,
): Promise<InboxPosition[]> {
  const where = { stream: deps.layout.names.journalStream, shard }
  const latest = new Map(end.taken.map(taken => [taken.inbox, taken]))
  let { position } = end
  // This check does not wait for a lagging leader, since the check that first found the mismatch has done so.
  const limits = { ...deps.limits, clusterLagMsMax: 0 }
  const reader = followCommits({ ...deps, limits }, shard, end.logPosition, ({ commit }) => {
    if (commit === undefined) return
    assertNext(commit, { position }, where)
    position += commit.entries.length
    for (const taken of commit.taken ?? []) latest.set(taken.inbox, taken)
  })
  try {
    await reader.caughtUp()
  } finally {
    await reader.stop()
  }
  // The other positions belong to sources, whose streams are not the cluster's own.
  return [...latest.values()].filter(({ inbox }) => inbox === 'commands' || inbox === 'sends')
}
