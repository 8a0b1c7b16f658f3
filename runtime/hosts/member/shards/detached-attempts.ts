/**
 * Keeps track of the attempts that were still running when their shard moved from this member to another. They end
 * here, and their results are sent to the new owner.
 *
 * 1. At the move, the operation `away` writes into each actor's record that the attempt runs on this member, in its
 *    current session. If the owner had no time to write `away`, its successor does so.
 * 2. When an attempt ends, its result goes through the log to the new owner.
 * 3. If this member's session ends for everyone, the new owner submits the operation `gone`. An attempt without a
 *    result then counts as lost and is made again, or ends as `OutcomeUnknown` if it runs `once`. `gone` takes the same
 *    way as the results, and so arrives after all of them.
 *
 * A member that stops aborts these attempts first, and submits `gone` itself for those without a result. They are then
 * due again as the same attempt.
 *
 * Invariant: while the member's session lasts, a result is sent again until it is stored.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { Command, MemberSession } from '#actors/model/command.ts'
import { sleep, within } from '#actors/ports/timers.ts'
import { type ActivityRunner, NO_GRACE } from '#runtime/core/engine/index.ts'
import type { HostDeps } from '#runtime/core/util/host-deps.ts'

/**
 * The time that a stopping member gets for giving attempts back, beyond what is left of their time to end. An attempt
 * that is not given back counts as lost.
 */
const RETURN_MS_MIN = 4_000

export interface DetachedAttemptsDeps extends HostDeps {
  /** Whether that session of this member has not ended, as far as is known here. */
  lasts(session: string): boolean
}

/** The attempts that one shard host left running. */
interface DetachedRunner {
  readonly runner: ActivityRunner
  /** The session that the actors' records name. */
  readonly at: MemberSession
  readonly submit: (command: Command) => void
  readonly ended: Promise<void>
}

export class DetachedAttempts {
  readonly #deps: DetachedAttemptsDeps
  readonly #runners = new Set<DetachedRunner>()
  readonly #sending = new Set<Promise<void>>()
  /** `#isStopping` is set once `interrupt` begins to end the attempts, and `#isOver` once nothing more is sent. */
  #isStopping = false
  #isOver = false

  constructor(deps: DetachedAttemptsDeps) {
    this.#deps = deps
  }

  /** @param submit sends a command to the new owner of the shard. */
  take(runner: ActivityRunner, at: MemberSession, submit: (command: Command) => void): void {
    const running: DetachedRunner = { runner, at, submit, ended: runner.drain() }
    this.#runners.add(running)
    void running.ended.then(() => {
      // After an interrupt, `end` still has to give back attempts without a result.
      if (!this.#isStopping) this.#runners.delete(running)
    })
  }

  /** Writes a command for the new owner into the log, and repeats that until it is stored. */
  send(session: string, command: Command, store: (command: Command) => Promise<void>): void {
    const sending = this.#send(session, command, store).finally(() => this.#sending.delete(sending))
    this.#sending.add(sending)
  }

  async #send(session: string, command: Command, store: (command: Command) => Promise<void>): Promise<void> {
    const { clock, limits, logger } = this.#deps
    while (!this.#isOver) {
      try {
        return await store(command)
      } catch (error) {
        if (!this.#deps.lasts(session))
          return logger.warn(
            { actor: command.target, error: toErrorValue(error) },
            'an activity result was dropped: other members declared this member dead and recorded its attempts as lost',
          )
        await sleep(clock, limits.clusterRetryMs)
      }
    }
  }

  /** Aborts the signals of attempts because the member is stopping. Returns whether the grace period spared any. */
  interrupt(grace = NO_GRACE): boolean {
    this.#isStopping = true
    return [...this.#runners].map(({ runner }) => runner.interrupt('the member stops', grace)).includes(true)
  }

  /**
   * Ends the attempts because the member stops. Nothing runs when this resolves.
   *
   * 1. The attempts that the grace period covers may finish undisturbed.
   * 2. All signals are aborted, and the attempts get `withinMs` to return and to have their results stored.
   * 3. The attempts without a result are given back, and the new owners repeat them as the same attempts.
   */
  async end(withinMs: number, grace = NO_GRACE): Promise<void> {
    const { clock } = this.#deps
    const allEnded = async (): Promise<void> => {
      await Promise.all([...this.#runners].map(({ ended }) => ended))
      await this.#sent()
    }
    // `interrupt` aborts the attempts that the grace period does not cover, and returns whether it has spared any.
    if (grace.ms > 0 && (this.interrupt(grace) || this.#sending.size > 0))
      await within(clock, grace.ms, allEnded)
    this.interrupt()
    const endsAt = clock.elapsed() + withinMs
    await within(clock, withinMs, allEnded)
    for (const { runner } of this.#runners) runner.abandon()
    await within(clock, Math.max(0, endsAt - clock.elapsed()) + RETURN_MS_MIN, async () => {
      // First the results, so that no attempt is repeated whose result is on its way.
      await this.#sent()
      for (const { runner, at, submit } of this.#runners) runner.returning(at).forEach(submit)
      await this.#sent()
    })
    this.close()
  }

  /** Sends nothing more. */
  close(): void {
    this.#isOver = true
    for (const { runner } of this.#runners) runner.abort('the member stops')
    this.#runners.clear()
  }

  async #sent(): Promise<void> {
    while (this.#sending.size > 0) await Promise.all(this.#sending)
  }
}
