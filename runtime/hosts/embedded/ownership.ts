/**
 * Decides which of the runtimes with `ifHeld` on one data directory owns it. The owner holds the directory's lock, and
 * the others stand by and poll that lock.
 *
 * A runtime opens the directory only while it holds a second lock, the **election lock**. A runtime that takes over
 * holds the election lock from before it asks the owner until it has started or failed, so no standby gets in between.
 * If it fails or is killed, the former owner opens the directory again. Both are locks of the operating system, which
 * end with their process.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { SetupError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { Wakeup } from '#actors/util/listeners.ts'
import { lockedError, tryLockElection } from '#journal/index.ts'
import type { Runtime } from '#runtime/api/client/types.ts'
import type { ControlApi } from '#runtime/api/control/control-api.ts'
import { isAway } from '#runtime/api/remote/reconnecting.ts'
import type { Grace, RunOwner } from '#runtime/core/engine/index.ts'
import type { HostDeps } from '#runtime/core/util/host-deps.ts'
import type { DetachedDeps, DetachedSession } from './detached-attempts.ts'

/** How often a starting runtime, and one that stands by, try the locks. */
const START_POLL_MS = 20
const STANDBY_POLL_MS = 100
/** How long a runtime that was replaced leaves a free directory to those with newer code. */
const YIELD_MS = 500
/** The pause after a standby could not start on the directory. */
const FAILED_PAUSE_MS = 5_000

export interface OwnershipDeps<Owner> extends HostDeps {
  /** Absolute path of the data directory. */
  readonly path: string
  readonly control: Pick<ControlApi, 'describe' | 'requestHandover'> & RunOwner & DetachedDeps['control']
  mintId(): string
  /**
   * Whether the runtimes are members of a cluster. A member cannot leave attempts running, so its handover takes
   * longer.
   */
  readonly isMember: boolean
  /** Identifies this process among those that can reach the directory. */
  readonly process: string
  /**
   * Starts a runtime on the directory.
   * @param onHandover called when the given process asks for the directory
   * @param isTried whether `assertRunsReplay` has just accepted this code
   * @param onCreated called with the runtime before that has started, and before it begins any activity
   */
  open(
    onHandover: (process: string) => void,
    isTried: boolean,
    onCreated: (owner: Owner) => void,
  ): Promise<Owner>
  /** Checks this code against the journal without locking it. @throws SetupError if `open` would refuse the code */
  assertAccepted(): void
  /** Tries this code on runs that wait at the owner. @throws SetupError if it breaks them */
  assertRunsReplay(owner: RunOwner): Promise<void>
}

interface Resigning extends Pick<Runtime, 'stop'> {
  /** Absent for a member of a cluster, whose attempts end with its session. */
  handOver?(deps: DetachedDeps): Promise<DetachedSession | undefined>
  beginGracePeriod?(grace: Grace): Promise<unknown> | undefined
}

export class Ownership<Owner extends Resigning> {
  /** The runtime on the directory, while this process has one. */
  owner: Owner | undefined
  readonly #deps: OwnershipDeps<Owner>
  /** Ends the current pause. */
  readonly #wakeup = new Wakeup()
  /** The handover and standby in progress. */
  #standingBy: Promise<void> | undefined
  /** Resolves when the last handover has released the directory. */
  #released: Promise<void> | undefined
  /** What earlier runtimes of this process have left running. */
  readonly #detached = new Set<DetachedSession>()
  /** Whether a hot reload has replaced this runtime, which now polls the locks only when it gets a call. */
  #isDormant = false
  /** Set once a stop has begun. From then on, no runtime of this process begins an activity on the directory. */
  #grace: Grace | undefined
  /** The runtime that is starting on the directory, and will then be the `owner`. */
  #starting: Owner | undefined
  #isStopped = false

  constructor(deps: OwnershipDeps<Owner>) {
    this.#deps = deps
  }

  get isHandingOver(): boolean {
    return this.owner !== undefined && this.#standingBy !== undefined
  }

  /**
   * Starts with `ifHeld: 'share'`. This runtime becomes the owner, or a standby if an owner responds.
   * @throws SetupError
   */
  async share(): Promise<void> {
    await this.#poll(async () => {
      const outcome = await this.#tryOwn()
      return outcome === 'owner' || (outcome === 'locked' && (await this.#responds()))
    })
    if (this.owner !== undefined) return
    this.#deps.assertAccepted()
    this.#standingBy = this.#standBy(0)
  }

  /**
   * Starts with `ifHeld: 'take'`. If the directory has an owner, this runtime asks it to hand over, and then becomes
   * the owner.
   * @throws SetupError
   */
  async take(): Promise<void> {
    const { path, control, assertAccepted, assertRunsReplay } = this.#deps
    let unlock: (() => void) | undefined
    await this.#poll(async () => {
      unlock = tryLockElection(path)
      return unlock !== undefined
    })
    try {
      if (await this.#open()) return
      assertAccepted()
      // The owner may be starting or stopping. So this waits until the owner responds, or the directory is free.
      await this.#poll(async () => (await this.#responds()) || this.#open())
      if (this.owner !== undefined) return
      // The owner is asked to hand over only after this code has been tried on its waiting runs.
      await assertRunsReplay(control)
      const graceMs = this.#deps.isMember ? takeoverGraceMsOf(this.#deps.limits) : 0
      await this.#poll(async () => {
        await this.#requestHandover()
        return this.#open(true)
      }, graceMs)
    } finally {
      unlock?.()
    }
  }

  /** Wakes a dormant runtime. Call it for each request to another owner. */
  readonly used = (): void => {
    if (this.#isDormant) this.#wakeup.notify()
  }

  /** Lets no further activity begin. The directory may still be taken over, so that requests get their replies. */
  beginStop(grace: Grace): void {
    this.#grace = grace
    const running = this.isHandingOver ? undefined : this.owner
    void (this.#starting ?? running)?.beginGracePeriod?.(grace)
  }

  readonly #onCreated = (starting: Owner): void => {
    this.#starting = starting
    if (this.#grace !== undefined) this.beginStop(this.#grace)
  }

  /**
   * Resolves when `owner` no longer changes. Stopping that runtime is left to the caller. Detached attempts end first, since this process
   * may have to take the directory back for their results. Until the grace period is over, the directory can still be taken.
   */
  async stop(grace: Grace): Promise<void> {
    const { clock } = this.#deps
    const endsAt = clock.elapsed() + grace.ms
    if (!this.isHandingOver) await this.owner?.beginGracePeriod?.(grace)
    // A handover may begin during these waits, and leave further detached attempts. The loop then goes round again.
    let released: Promise<void> | undefined
    while (released !== this.#released) {
      released = this.#released
      await released
      const left = { ...grace, ms: Math.max(0, endsAt - clock.elapsed()) }
      await Promise.all([...this.#detached].map(attempts => attempts.stop(left)))
    }
    this.#isStopped = true
    this.#wakeup.notify()
    await this.#standingBy
  }

  /** Repeats the attempt for as long as an owner may need to stop or to start. @throws SetupError `DirectoryHeld` */
  async #poll(attempt: () => Promise<boolean>, graceMs = 0): Promise<void> {
    const { clock, limits, path } = this.#deps
    const waitMs = limits.remoteAwayMsMax + limits.stopMsMax + graceMs
    for (const endsAt = clock.elapsed() + waitMs; !(await attempt()); await this.#pause(START_POLL_MS))
      if (clock.elapsed() >= endsAt)
        throw this.#lockedError(
          `it neither responded nor released ${path} within ${waitMs} ms. It may hang, or run with 'control: false'`,
        )
  }

  #lockedError(why: string): SetupError {
    const { path } = this.#deps
    return (
      lockedError(path, why) ??
      new SetupError('DirectoryHeld', `${path} is in use: ${why}`, { directory: path })
    )
  }

  async #responds(): Promise<boolean> {
    return (await this.#deps.control.describe().catch(unlessAway)) !== undefined
  }

  /** Does nothing while the owner has no control socket, as when it starts or stops. @throws SetupError `DirectoryHeld` */
  async #requestHandover(): Promise<void> {
    const { control, process } = this.#deps
    const isAccepted = await control.requestHandover(process).catch(unlessAway)
    // The result is undefined if the owner could not be reached, and false if it has refused.
    if (isAccepted !== false) return
    throw this.#lockedError(
      "it does not hand the directory over, because it was started without ifHeld: 'take' or 'share'. Stop that process first",
    )
  }

  /**
   * Tries to become the owner. The result is `locked` if another runtime owns the directory, and `busy` while another
   * is opening it or taking it over.
   */
  async #tryOwn(): Promise<'owner' | 'locked' | 'busy'> {
    const unlock = tryLockElection(this.#deps.path)
    if (unlock === undefined) return 'busy'
    try {
      return (await this.#open()) ? 'owner' : 'locked'
    } finally {
      unlock()
    }
  }

  /** Starts a runtime on the directory. Returns false if the directory is locked. */
  async #open(isTried = false): Promise<boolean> {
    if (lockedError(this.#deps.path) !== undefined) return false
    try {
      this.owner = await this.#deps.open(process => this.#handOver(process), isTried, this.#onCreated)
      this.#standingBy = undefined
      return true
    } catch (error) {
      if (error instanceof SetupError && error.code === 'DirectoryHeld') return false
      throw error
    } finally {
      this.#starting = undefined
    }
  }

  #handOver(successor: string): void {
    const { owner } = this
    if (owner === undefined || this.#isStopped || this.#standingBy !== undefined) return
    this.#released = this.#release(owner)
    this.#standingBy = this.#released.then(() => this.#resign(successor))
  }

  async #release(owner: Owner): Promise<void> {
    const { limits, logger } = this.#deps
    try {
      // If the attempts cannot be left running, the successor, and with it every request, waits for them to end.
      if (owner.handOver === undefined) await owner.stop({ graceMs: takeoverGraceMsOf(limits) })
      const detached = await owner.handOver?.({ ...this.#deps, onUnreachable: this.used })
      if (detached !== undefined) this.#detached.add(detached)
      void detached?.ended().then(() => this.#detached.delete(detached))
    } catch (error) {
      logger.error({ error: toErrorValue(error) }, 'the runtime did not stop cleanly')
    }
    this.owner = undefined
  }

  /**
   * Waits until the successor has the directory, and then stands by. If the successor fails to start, this runtime
   * opens the directory again.
   */
  async #resign(successor: string): Promise<void> {
    const { logger, path, process } = this.#deps
    while (!this.#isStopped) {
      const outcome = await this.#tryTakeOver()
      if (outcome === 'owner')
        return logger.warn(
          { path, successor },
          'the runtime that asked for the directory did not start: this one continues',
        )
      // A successor in this very process means that a hot reload has replaced this runtime.
      if (outcome === 'locked') return this.#standBy(YIELD_MS, successor === process)
      await this.#pause(STANDBY_POLL_MS)
    }
  }

  /**
   * Polls the locks until this runtime becomes the owner, or stops.
   * @param yieldMs how long the directory must stay free
   * @param isReloaded whether a hot reload has replaced this runtime. Then it polls only while it is used, so that it
   * does not keep the process alive.
   */
  async #standBy(yieldMs: number, isReloaded = false): Promise<void> {
    while (!this.#isStopped) {
      this.#isDormant = isReloaded
      if (isReloaded) await this.#wakeup.wait()
      this.#isDormant = false
      await this.#pause(STANDBY_POLL_MS)
      if ((await this.#tryTakeOver(yieldMs)) === 'owner') return
    }
  }

  /**
   * As `#tryOwn`, but a failure is logged. With `yieldMs`, a free directory is first left to other runtimes for that
   * long.
   */
  async #tryTakeOver(yieldMs = 0): Promise<'owner' | 'locked' | 'busy'> {
    const { path, logger } = this.#deps
    try {
      if (yieldMs > 0 && lockedError(path) !== undefined) return 'locked'
      if (yieldMs > 0) await this.#pause(yieldMs)
      return this.#isStopped ? 'busy' : await this.#tryOwn()
    } catch (error) {
      logger.error(
        { path, error: toErrorValue(error), retryMs: FAILED_PAUSE_MS },
        'the data directory has no owner, and this runtime cannot start on it',
      )
      await this.#pause(FAILED_PAUSE_MS)
      return 'busy'
    }
  }

  async #pause(ms: number): Promise<void> {
    if (this.#isStopped) return
    const cancel = this.#deps.clock.after(ms, this.#wakeup.notify)
    await this.#wakeup.wait()
    cancel()
  }
}

function takeoverGraceMsOf({ takeoverGraceMs, onceGraceMs }: Limits): number {
  return Math.max(takeoverGraceMs, onceGraceMs)
}

function unlessAway(error: unknown): undefined {
  if (isAway(error)) return undefined
  throw error
}
