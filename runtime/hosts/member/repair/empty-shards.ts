/**
 * Decides whether a shard may start empty, when neither the log nor this member's journal has anything of it. In a new
 * cluster it may.
 *
 * After the log was recreated, the shard may have had actors whose journal is on a member that has not come back. So it
 * takes proof that there were none: the directories of all members that ran last are back, and none of them has a
 * journal of the shard with entries, or has lost one. Without that proof the shard has no owner, for however long,
 * unless an operator accepts its loss.
 */
import { UnavailableError } from '#actors/errors/errors.ts'
import {
  type ClusterCommitLog,
  type ClusterDeps,
  type ClusterMetadata,
  type LostTails,
  streamInfo,
} from '#cluster/index.ts'
import { type Roster, shardsIn } from '#runtime/core/shard/directory-mode.ts'
import type { HostLogger } from '#runtime/core/util/default-logger.ts'
import { type ShardCopy, shardsSetAside } from '../shards/shard-directory.ts'
import type { MemberDirectory } from './member-directory.ts'

interface EmptyShardsDeps extends ClusterDeps {
  readonly log: Pick<ClusterCommitLog, 'last'>
  readonly metadata: ClusterMetadata
  readonly lostTails: LostTails
  readonly logger: HostLogger
  readonly acceptShardLoss: boolean
}

/** What the members have reported since the log was recreated. */
interface Recovery {
  readonly incarnation: number
  /** Ids of the directories that are back. */
  readonly directories: readonly string[]
  /** The newest roster in any of them. */
  readonly roster?: Roster
  /** The shards whose journal in one of those directories is now missing, damaged or set aside. */
  readonly unreadable: readonly number[]
}

const RECOVERY = 'recovery'
const emptyKey = (shard: number) => `empty.${shard}`

export class EmptyShards {
  readonly #deps: EmptyShardsDeps

  constructor(deps: EmptyShardsDeps) {
    this.#deps = deps
  }

  /**
   * Reports that a member's directory is back. Only its first report counts: afterwards it has new, empty journals.
   * @param copies the journals in the directory that can be read
   */
  async report({ id, file, path }: MemberDirectory, copies: readonly ShardCopy[]): Promise<void> {
    const { incarnation } = this.#deps.layout
    const readable = new Set(copies.map(({ shard }) => shard))
    // `file.copies` lists the journals that the directory should have, and `shardsIn` those that it has.
    const missing = [...file.copies, ...shardsIn(path)].filter(shard => !readable.has(shard))
    await this.#deps.metadata.update<Recovery>(RECOVERY, stored => {
      const known = stored?.incarnation === incarnation ? stored : undefined
      if (known?.directories.includes(id)) return undefined
      return {
        incarnation,
        directories: [...(known?.directories ?? []), id],
        roster: (file.roster?.at ?? 0) > (known?.roster?.at ?? 0) ? file.roster : known?.roster,
        unreadable: [...new Set([...(known?.unreadable ?? []), ...missing, ...shardsSetAside(path)])],
      }
    })
  }

  /**
   * To be called before a member with an empty journal claims the shard.
   * @param wasOwned whether the shard table names a previous owner.
   * @throws UnavailableError when the shard would start empty, and may have had actors.
   */
  async assertNothingLost(shard: number, wasOwned: boolean): Promise<void> {
    const { layout, log, lostTails, metadata, logger, acceptShardLoss } = this.#deps
    const { incarnation } = layout
    const [last, { messages, last_seq: written }] = await Promise.all([
      log.last(shard),
      this.#logState(shard),
    ])
    // Nothing is lost if the log has something of the shard, or if the shard is new: it never had an owner, and the log
    // was never recreated (its incarnation is still 1).
    if (last !== undefined || (incarnation === 1 && !wasOwned)) return
    // A shard that had an owner, but has nothing in the log, is in doubt if the log was purged, that is, if the stream
    // holds fewer messages than were written. Otherwise that owner has ended before its first write, and only the loss
    // of an earlier log can raise a doubt.
    const doubt =
      wasOwned && messages < written
        ? `it had an owner before, and stream ${layout.names.journalStream} was purged of all its messages`
        : await this.#doubtAfterLoss(shard)
    // `lostTails` names the longest journal of the shard that any member has announced. It is read after the reports,
    // since each member announces its journals before it reports.
    const longest = await lostTails.get(shard)
    if (longest !== undefined)
      throw new UnavailableError(
        `shard ${shard} cannot start empty: the journal of member '${longest.member}' holds its entries up to ${longest.position}`,
      )
    if (doubt !== undefined && !acceptShardLoss)
      throw new UnavailableError(
        `shard ${shard} cannot start empty: ${doubt}. Start the members that may have a journal of it; if none is left, start ` +
          'with --accept-shard-loss (cluster.acceptShardLoss) to continue without its actors',
      )
    if (doubt !== undefined)
      logger.error({ shard, reason: doubt }, 'a shard starts empty, and may have had actors')
    // A member may still come back with a journal from the earlier log. This key keeps that journal from being given
    // up for the shard that starts empty now.
    if (incarnation > 1) await metadata.update(emptyKey(shard), () => ({ incarnation }))
  }

  async wasStartedEmpty(shard: number): Promise<boolean> {
    const stored = await this.#deps.metadata.get<{ readonly incarnation: number }>(emptyKey(shard))
    return stored?.incarnation === this.#deps.layout.incarnation
  }

  /** @throws UnavailableError when the log was lost while this member ran: the new one says nothing about the shard. */
  async #logState(shard: number): Promise<{ readonly messages: number; readonly last_seq: number }> {
    const { connection, layout } = this.#deps
    const info = await streamInfo(connection, layout.names.journalStream)
    if (info !== 'gone' && info.created === layout.journalCreated) return info.state
    throw new UnavailableError(
      `shard ${shard} cannot start empty: stream ${layout.names.journalStream} was deleted or recreated since this member started. ` +
        'Restart the member',
    )
  }

  /** Returns why the shard may have had actors before the log was recreated, or undefined if nothing suggests that. */
  async #doubtAfterLoss(shard: number): Promise<string | undefined> {
    const { layout, metadata } = this.#deps
    if (layout.incarnation === 1) return undefined
    const recovery = await metadata.get<Recovery>(RECOVERY)
    if (recovery?.incarnation !== layout.incarnation || recovery.roster === undefined)
      return 'the log was recreated, and no started member knows which members the cluster had'
    const absent = Object.entries(recovery.roster.members).filter(
      ([id]) => !recovery.directories.includes(id),
    )
    if (absent.length > 0)
      return `the log was recreated, and these members are not back with their directories: ${absent.map(([, name]) => name).join(', ')}`
    if (!recovery.unreadable.includes(shard)) return undefined
    return "the log was recreated, and a member's journal of the shard is missing, damaged or set aside"
  }
}
