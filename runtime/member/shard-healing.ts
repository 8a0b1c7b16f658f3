/**
 * Repairs a shard whose journal does not match the log. If the log has everything, the journal is set aside and the shard is read again
 * from the log, or from an image when the log does not begin with the shard. If the journal may hold what the log has lost, it stays, and
 * the shard is stopped.
 *
 * Invariants: nothing is deleted; the longer of two histories is never given up without an operator's consent, and no journal ever for a
 * shard that began again from nothing; whatever is given up is logged with its positions.
 */

import type { Commit } from '../../actors/commit.js'
import { LogMismatchError, UnavailableError } from '../../actors/errors.js'
import type { Journal } from '../../actors/journal.js'
import type { LogSurvey, LostTail, LostTails } from '../../cluster/index.js'
import type { HostLogger } from '../observe/observer.js'

export interface ShardHealingDeps {
  readonly member: string
  /** Stream and incarnation of the log. */
  readonly stream: string
  readonly incarnation: number
  readonly lostTails: Pick<LostTails, 'get' | 'note' | 'forget'>
  readonly logger: HostLogger
  /** Whether an operator has accepted that data is lost which the log no longer has, even if a journal has it. */
  readonly acceptLogLoss: boolean
  /** Whether the shard was started empty in this incarnation of the log, after a loss. */
  wasStartedEmpty(shard: number): Promise<boolean>
  openJournal(shard: number): Journal
  /** @throws LogMismatchError when the log has been replaced. */
  survey(shard: number, own: ReturnType<Journal['commits']>): Promise<LogSurvey>
  /**
   * Makes the shard's journal from an image.
   * @param log what was found in the log, for the error message.
   * @param makeRoom called when the new journal is complete, to move away the old one.
   * @throws LogMismatchError when no image is usable.
   */
  beginWithImage(shard: number, log: string, makeRoom: () => void): Promise<{ readonly position: number }>
  setAside(shard: number, position: number): string
}

const WHAT_TO_DO =
  'restore the servers from a backup that holds it, or start with cluster.acceptLogLoss to continue without it'
const OF_LOST_COMMANDS =
  'restore the servers from a backup that holds it; or start with cluster.acceptLogLoss to read the present stream from its beginning'
const OF_AN_EMPTY_LOG =
  'restore the servers from a backup that holds it; or delete the streams and start with cluster.acceptLogLoss to continue from the journals; or move the directory of the shard away'

const OF_ANOTHER_HISTORY =
  'the journal stays as it is. To continue from the journals, stop all members, delete the streams, remove the newer copies of the shard and start with cluster.acceptLogLoss; to continue from the log, move the directory of the shard away'

/** What is known about a shard before it is taken over. */
export interface LogCheck {
  /** Position of the journal here. */
  readonly position: number
  /** Whether the log has no commit of the shard. */
  readonly isEmpty: boolean
  readonly tail: LostTail | undefined
}

export class ShardHealing {
  readonly #deps: ShardHealingDeps
  /** For each shard, the commit whose difference did not match the state in the journal here, which was replaced for it. */
  readonly #repaired = new Map<number, string>()

  constructor(deps: ShardHealingDeps) {
    this.#deps = deps
  }

  /**
   * Resolves when the shard can be tried again, from an empty or new journal. Its journal must be closed.
   * @throws LogMismatchError when it cannot.
   */
  async heal(shard: number, mismatch: LogMismatchError): Promise<void> {
    const { address, position } = mismatch.details
    const unfit = mismatch.kind === 'another state' ? `${address} ${position}` : undefined
    // The replaced journal has failed at the same commit: replacing it again would not help.
    if (unfit !== undefined && this.#repaired.get(shard) === unfit) throw mismatch
    await this.#repair(shard, mismatch)
    if (unfit !== undefined) this.#repaired.set(shard, unfit)
  }

  async #repair(shard: number, mismatch: LogMismatchError): Promise<void> {
    const { stream, logger, acceptLogLoss, lostTails } = this.#deps
    if (mismatch.details.stream !== stream) throw withAdvice(mismatch, shard)
    const { position, isOfEarlierLog, survey } = await this.#held(shard)
    const { first, last, agreed } = survey
    // With `another state` the log was found to hold the journal's last commit.
    const sharesNothing = first === 1 && agreed === 0 && mismatch.kind !== 'another state'
    if (position > 0 && (sharesNothing || (isOfEarlierLog && (await this.#deps.wasStartedEmpty(shard)))))
      throw new LogMismatchError(
        'another stream',
        { stream, shard },
        `a log that continues the journal here, which ends at position ${position}`,
        `a shard that was started empty (${mismatch.message}); ${OF_ANOTHER_HISTORY}`,
      )
    // An empty log is not this shard's log, so nothing is given up for it.
    const mayGiveUp = acceptLogLoss && first !== undefined
    const isLonger = last < position || (mismatch.kind === 'gone backwards' && agreed === position)
    if (isLonger && !mayGiveUp) {
      await lostTails.note(shard, { member: this.#deps.member, position, logPosition: last })
      throw new LogMismatchError(
        'gone backwards',
        { stream, shard },
        `all of the journal here, up to position ${position}`,
        `entries up to ${last} (${mismatch.message}); the journal stays as it is: ${first === undefined ? OF_AN_EMPTY_LOG : WHAT_TO_DO}`,
      )
    }
    if (first !== undefined && first !== 1) return this.#beginWithImage(shard, position, survey, mismatch)
    if (position === 0) throw mismatch
    const aside = this.#deps.setAside(shard, position)
    const facts = { shard, aside, position, agreed, logPosition: last, given: position - agreed }
    logger.error(
      { ...facts, reason: mismatch.message },
      'a journal does not match the log and was set aside; the shard is read again from the log',
    )
  }

  /** The part that the shard's log is known to have lost. */
  lostTail(shard: number): Promise<LostTail | undefined> {
    return this.#deps.lostTails.get(shard)
  }

  /** For a log that does not begin with the shard, which cannot restore it from an empty journal. */
  async #beginWithImage(
    shard: number,
    position: number,
    { first, last }: LogSurvey,
    mismatch: LogMismatchError,
  ): Promise<void> {
    let aside: string | undefined
    const log = `entries ${first} to ${last}, while the journal here ends at ${position}`
    const image = await this.#deps.beginWithImage(shard, log, () => {
      if (position > 0) aside = this.#deps.setAside(shard, position)
    })
    const facts = { shard, aside, position, logFirst: first, image: image.position }
    this.#deps.logger.error(
      { ...facts, reason: mismatch.message },
      'the log was purged of what the journal lacks; the shard starts again from an image',
    )
  }

  /** @throws UnavailableError while another member has what the log has lost of the shard, and this one does not. */
  async assertWhole(shard: number, { position, isEmpty, tail }: LogCheck): Promise<void> {
    const { lostTails, acceptLogLoss, logger } = this.#deps
    if (tail === undefined) return
    const mayGiveUp = acceptLogLoss && !isEmpty
    if (position < tail.position && !mayGiveUp)
      throw new UnavailableError(
        `shard ${shard}: the log has lost its entries ${tail.logPosition + 1} to ${tail.position}, which the journal of member '${tail.member}' holds: ${WHAT_TO_DO}`,
      )
    if (position < tail.position)
      logger.error({ shard, position, lost: tail }, 'a shard continues without what its log has lost')
    // While the log is empty, only the note keeps a shorter journal from continuing the shard.
    if (!isEmpty) await lostTails.forget(shard)
  }

  /** The longest journal has written to the new log. If its note cannot be deleted now, the next takeover does that. */
  continued(shard: number): void {
    this.#deps.lostTails.forget(shard).catch((error: unknown) => {
      this.#deps.logger.warn(
        { shard, reason: String(error) },
        'the note of the longest journal was not deleted; the next takeover tries again',
      )
    })
  }

  async #held(
    shard: number,
  ): Promise<{ readonly position: number; readonly isOfEarlierLog: boolean; readonly survey: LogSurvey }> {
    const journal = this.#deps.openJournal(shard)
    try {
      const { position, logPosition } = journal
      const isOfEarlierLog = logPosition !== undefined && logPosition.incarnation < this.#deps.incarnation
      return { position, isOfEarlierLog, survey: await this.#deps.survey(shard, journal.commits(0)) }
    } finally {
      journal.close()
    }
  }
}

/** For the stream of commands; journal and log are complete. */
function withAdvice({ kind, details }: LogMismatchError, shard: number): LogMismatchError {
  const { stream, expected, found } = details as Readonly<Record<string, string>>
  return new LogMismatchError(
    kind,
    { stream: stream ?? '', shard },
    expected ?? '',
    `${found}; ${OF_LOST_COMMANDS}`,
  )
}

/** @throws LogMismatchError when the commit does not begin where the journal ends. */
export function assertNext(
  { first }: Pick<Commit, 'first'>,
  { position }: Journal,
  where: { readonly stream: string; readonly shard: number },
): void {
  if (first > position + 1) throw beginsLate(where.stream, where.shard, first)
  if (first <= position)
    throw new LogMismatchError(
      'another stream',
      where,
      `entries from ${position + 1} on, which follow those of the journal here`,
      `entries from ${first} on: another member's journal went on from there`,
    )
}

/** The log does not begin with the shard, so it cannot restore it. */
function beginsLate(stream: string, shard: number, first: number): LogMismatchError {
  return new LogMismatchError(
    'purged',
    { stream, shard },
    'the entries that follow those of the journal here',
    `entries from ${first} on: a journal that goes up to there must be copied from another member`,
  )
}
