/**
 * Waits for the first state of an actor that fits a condition. States are judged in order, none skipped: first those in the history, then
 * those that are committed meanwhile.
 *
 * Invariant: following begins before the history is read, so no state falls between the two. A state that arrives live and fits has to wait
 * until the history is judged, since an earlier one may fit.
 */
import { type Address, rootOf } from '../../actors/address.js'
import { type PerdureError, RemovedError, TimeoutError } from '../../actors/errors.js'
import type { AppliedCommand } from '../../actors/inbox.js'
import { neverAfter, type Versioned } from '../engine/until.js'
import type { ActorService, SeenActor } from './service.js'
import { type WaitOptions, wait } from './waiting.js'

/** A condition, and the form in which the caller gets the state. */
export interface Sought<Found> {
  show(seen: SeenActor): Found
  fits(found: Found): boolean
  /** Called for a state that does not fit: the error if no later state can fit; undefined if one may. */
  never(seen: SeenActor, commandId: string | undefined): PerdureError | undefined
}

/** `Sought.never` for a text; `until` is undefined for a predicate. @param of the actor's definition, if it is known */
export function neverFor(
  address: Address,
  until: string | undefined,
  of: Versioned | undefined,
): Sought<unknown>['never'] {
  return (seen, commandId) => {
    const { status, value } = seen.outline ?? seen.snapshot
    const { version, seq, failure } = seen
    // Reading the error decodes the state, so it is done only when there is one.
    const error = status === 'error' ? seen.snapshot.error : undefined
    return neverAfter(address, until, { status, value, version, seq, error, failure }, of, commandId)
  }
}

/**
 * The first state that fits, beginning with the present one. The actor may be started during the wait.
 * @param isRetained whether its type has `retainMs`: then an actor that stays missing is taken for deleted
 */
export function firstFromNow<Found>(
  address: Address,
  service: ActorService,
  sought: Sought<Found>,
  waiting: WaitOptions,
  isRetained = false,
): Promise<Found> {
  const { askTimeoutMs } = service.limits
  let presence: 'unknown' | 'missing' | 'seen' = 'unknown'
  /** A child may begin late in the life of its root. */
  const isDeleted = async () =>
    isRetained && (await service.see(rootOf(address))) === undefined && presence === 'missing'
  const deleted = () =>
    new RemovedError(
      address,
      `does not exist after ${askTimeoutMs} ms: retention has deleted it, or it was never started`,
    )
  const first = firstOf(sought, waiting, (listener, isEnough, _, fail) => {
    let cancelAlarm = () => {}
    let isOver = false
    const stillMissing = async () => {
      if (await isDeleted()) fail(deleted())
      else if (presence === 'missing' && !isOver)
        service.logger?.warn(
          { actor: address, waitedMs: askTimeoutMs },
          'the awaited actor does not exist: the wait goes on until it is started',
        )
    }
    const next = (seen: SeenActor) => {
      presence = 'seen'
      cancelAlarm()
      listener(seen)
    }
    const { now, stop } = service.watch(address, next, () => {
      if (presence === 'seen') fail(new RemovedError(address))
    })
    const judged = now.then(seen => {
      if (seen !== undefined) {
        presence = 'seen'
        isEnough(seen)
      } else if (presence === 'unknown') {
        presence = 'missing'
        if (!isOver && waiting.leftMs > askTimeoutMs)
          cancelAlarm = service.clock.after(askTimeoutMs, () => void stillMissing().catch(fail))
      }
    })
    const end = () => {
      isOver = true
      cancelAlarm()
      stop()
    }
    return { stop: end, judged }
  })
  if (!isRetained || waiting.leftMs < askTimeoutMs) return first
  // The default time-out ends the wait at the same moment.
  return first.catch(async (error: unknown) => {
    throw error instanceof TimeoutError && presence === 'missing' && (await isDeleted()) ? deleted() : error
  })
}

/** The first state that fits after the one a command led to, which does not fit. */
export function firstSince<Found>(
  address: Address,
  service: ActorService,
  sought: Sought<Found>,
  waiting: WaitOptions,
  applied: AppliedCommand & Pick<SeenActor, 'outline'>,
): Promise<Found> {
  return firstOf(sought, waiting, (listener, isEnough, nothingAfter, fail) => {
    const stop = service.follow(address, listener, () => fail(new RemovedError(address)))
    const judge = async () => {
      let isLast = true
      for await (const seen of service.states(address, applied.seq)) {
        if (isEnough(seen)) return
        isLast = false
      }
      // The answer to a repeated command may show a later state than its own. So it is judged only when none follows.
      if (isLast) nothingAfter(applied)
    }
    return { stop, judged: judge() }
  })
}

/**
 * Starts to follow an actor, and judges the states of its history, oldest first, until `isEnough` returns true.
 * @param nothingAfter to be called with a state that does not fit if the history has none after it
 */
type Begin = (
  listener: (seen: SeenActor) => void,
  isEnough: (seen: SeenActor) => boolean,
  nothingAfter: (seen: SeenActor) => void,
  fail: (error: unknown) => void,
) => { stop(): void; readonly judged: Promise<void> }

function firstOf<Found>(
  { show, fits, never }: Sought<Found>,
  waiting: WaitOptions,
  begin: Begin,
): Promise<Found> {
  return wait<Found>(waiting, (resolve, reject) => {
    const endOf = (seen: SeenActor): (() => void) | undefined => {
      const found = show(seen)
      if (fits(found)) return () => resolve(found)
      const error = never(seen, waiting.commandId)
      return error && (() => reject(error))
    }
    /** The first live state that ends the wait. */
    let held: { readonly seq: number; readonly end: () => void } | undefined
    let isPastJudged = false
    let isOver = false
    const listener = (seen: SeenActor) => {
      if (held !== undefined) return
      try {
        const end = endOf(seen)
        if (end === undefined) return
        held = { seq: seen.seq, end }
        if (isPastJudged) end()
      } catch (error) {
        reject(error)
      }
    }
    const isEnough = (seen: SeenActor): boolean => {
      if (isOver || (held !== undefined && seen.seq >= held.seq)) return true
      const end = endOf(seen)
      end?.()
      return end !== undefined
    }
    const nothingAfter = (seen: SeenActor) => {
      const error = never(seen, waiting.commandId)
      if (error !== undefined) reject(error)
    }
    const { stop, judged } = begin(listener, isEnough, nothingAfter, error => {
      if (held === undefined) reject(error)
    })
    judged.then(() => {
      isPastJudged = true
      held?.end()
    }, reject)
    return () => {
      isOver = true
      stop()
    }
  })
}
