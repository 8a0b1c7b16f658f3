/**
 * Lets the attempts that are running when a runtime hands its data directory over end in the old process. Their results
 * go to whichever runtime owns the directory by then.
 *
 * As when a shard moves in a cluster, the actors' records name a **session** in which these attempts run. Here a
 * session lasts while the old process holds a lock in the directory. Once that lock is free, the owner counts the
 * attempts without a result as lost.
 *
 * Invariant: the old process releases the lock only when the owner has stored all that it had to send, or when it gives
 * up.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { Command, MemberSession } from '#actors/model/command.ts'
import type { BlobStore } from '#actors/ports/blobs.ts'
import { sleep, within } from '#actors/ports/timers.ts'
import { lockedSessions, lockSession } from '#journal/index.ts'
import type { ControlApi } from '#runtime/api/control/control-api.ts'
import type { ActivityRunner, Grace, Successor } from '#runtime/core/engine/index.ts'
import type { HostDeps } from '#runtime/core/util/host-deps.ts'

const RESEND_MS = 50
const POLL_MS = 200
const COMMANDS_AT_ONCE_MAX = 32
const UNHEARD =
  'after the takeover, what activities emit in this process reaches no listener; their results are still stored'
const STOPPING = 'the runtime is stopping'

export interface DetachedDeps extends HostDeps {
  readonly path: string
  readonly process: string
  readonly control: Pick<ControlApi, 'blobs' | 'sendDetached' | 'standingsOf'>
  mintId(): string
  /** Called while no owner responds, so that this process may take the directory back. */
  onUnreachable(): void
}

/**
 * The old process's side of the session. It lets the attempts end, and sends their results to the directory's owner.
 */
export class DetachedSession implements Successor {
  readonly at: MemberSession
  readonly blobs: BlobStore
  readonly #deps: DetachedDeps
  readonly #runner: ActivityRunner
  readonly #unsent: Command[] = []
  /** Releases the session's lock. It is undefined once the session has ended. */
  #unlock: (() => void) | undefined
  #sending: Promise<void> | undefined
  #ended: Promise<void> | undefined
  #drained: Promise<void> | undefined
  #cancelPoll = () => {}

  /**
   * @param runner the old runtime's runner, which begins no more attempts
   * @throws SetupError if the lock cannot be created
   */
  constructor(runner: ActivityRunner, deps: DetachedDeps) {
    const { path, clock, limits, process } = deps
    const endsAt = Math.ceil(
      clock.now() + runner.longestAttemptMs + limits.remoteAwayMsMax + limits.stopMsMax,
    )
    // `life` is the session's id. It begins with the time at which the session is over at the latest (`endOf`).
    this.at = { member: process, life: `${Math.min(endsAt, Number.MAX_SAFE_INTEGER)}-${deps.mintId()}` }
    this.blobs = deps.control.blobs
    this.#deps = deps
    this.#runner = runner
    this.#unlock = lockSession(path, this.at.life)
    runner.onEmit = actor => {
      runner.onEmit = undefined
      deps.logger.warn({ actor }, UNHEARD)
    }
  }

  submit(command: Command): void {
    if (this.#unlock === undefined) return
    this.#unsent.push(command)
    this.#sending ??= this.#sendAll()
  }

  /** Resolves when all attempts have ended, and the session with them. */
  ended(): Promise<void> {
    if (this.#drained === undefined) this.#watchStops()
    this.#drained ??= this.#runner.drain()
    this.#ended ??= this.#drained.then(async () => {
      // First the results, so that no attempt is repeated whose result is on its way.
      await this.#sending
      // Then the owner is told which actors have interrupted attempts, so that it runs them again.
      for (const operation of this.#runner.returning(this.at)) this.submit(operation)
      await this.#sending
      this.#close()
    })
    return this.#ended
  }

  /** Ends the attempts as the stop of an owner does. */
  async stop(grace: Grace): Promise<void> {
    const { clock, limits } = this.#deps
    const ended = this.ended()
    const drained = async () => this.#drained
    // Attempts that the grace period covers are interrupted only after it; `interrupt` returns whether there are any.
    // All attempts then get `stopMsMax` to return, and their results get `remoteAwayMsMax` to reach the owner.
    if (this.#runner.interrupt(STOPPING, grace)) await within(clock, grace.ms, drained)
    this.#runner.interrupt(STOPPING)
    await within(clock, limits.stopMsMax, drained)
    this.#runner.abandon()
    await within(clock, limits.remoteAwayMsMax, () => ended)
    this.#close()
  }

  /**
   * Polls the owner for attempts that have been stopped meanwhile. If the owner does not respond, all attempts go on.
   */
  #watchStops(): void {
    const { control, clock } = this.#deps
    this.#cancelPoll = clock.after(POLL_MS, async () => {
      await this.#runner.reconcileDetached(tokens => control.standingsOf(tokens).catch(() => []))
      if (this.#unlock !== undefined) this.#watchStops()
    })
  }

  async #sendAll(): Promise<void> {
    const { control, clock } = this.#deps
    do {
      const commands = this.#unsent.slice(0, COMMANDS_AT_ONCE_MAX)
      const isStored = await control.sendDetached(commands).catch(() => false)
      if (isStored) this.#unsent.splice(0, commands.length)
      else if (clock.now() >= endOf(this.at.life)) this.#close()
      else {
        this.#deps.onUnreachable()
        await sleep(clock, RESEND_MS)
      }
    } while (this.#unsent.length > 0)
    this.#sending = undefined
  }

  #close(): void {
    const actors = [...new Set(this.#unsent.splice(0).map(({ target }) => target))]
    const message =
      'the outcomes of activities did not reach the new owner of the data directory: their attempts count as lost'
    if (actors.length > 0) this.#deps.logger.error({ actors }, message)
    this.#cancelPoll()
    this.#unlock?.()
    this.#unlock = undefined
  }
}

/**
 * Returns the time by which all attempts of a session have timed out, with which its id begins. The session counts as
 * over from then on, since a frozen process would keep its lock for longer.
 */
function endOf(session: string): number {
  return Number.parseInt(session, 10)
}

/**
 * The owner's side, which tells whether a former owner's session is over. No session begins while the owner holds the
 * directory, so it watches only those that it has found.
 */
export class FormerOwners {
  readonly #deps: Pick<DetachedDeps, 'path' | 'clock' | 'logger'>
  readonly #onGone: () => void
  #lasting: readonly string[] | undefined
  #cancelPoll = () => {}

  constructor(deps: Pick<DetachedDeps, 'path' | 'clock' | 'logger'>, onGone: () => void) {
    this.#deps = deps
    this.#onGone = onGone
  }

  isGone({ life }: MemberSession): boolean {
    this.#lasting ??= this.#look()
    return !this.#lasting.includes(life)
  }

  close(): void {
    this.#cancelPoll()
  }

  /**
   * Returns the sessions that still last. While there are any, it polls again, and calls `onGone` when one has ended.
   */
  #look(): readonly string[] {
    const { path, clock, logger } = this.#deps
    let locked = this.#lasting ?? []
    try {
      locked = lockedSessions(path)
    } catch (error) {
      logger.warn(
        { error: toErrorValue(error) },
        'could not check whether a former owner still runs activities',
      )
    }
    const lasting = locked.filter(session => clock.now() < endOf(session))
    if (lasting.length > 0)
      this.#cancelPoll = clock.after(POLL_MS, () => {
        this.#lasting = this.#look()
        if (this.#lasting.length < lasting.length) this.#onGone()
      })
    return lasting
  }
}
