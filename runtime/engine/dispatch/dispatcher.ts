/**
 * Publishes the effects of a durable commit, in the order that `Commit` defines: replies, notifications to subscribers,
 * custom actions, attempts. Replies that wait for a later state are held here, and those of actors with custom actions
 * in action-sends.ts. `createDispatch` connects the dispatcher
 * with the activity runner and the scan for pending work.
 */

import { types } from 'node:util'
import { toErrorValue, toTracedError } from '../../../actors/codec/codec.js'
import { errorOf } from '../../../actors/errors/wire-error.js'
import type { Limits } from '../../../actors/limits/limits.js'
import { type Address, identityOf } from '../../../actors/model/address.js'
import type { Command } from '../../../actors/model/command.js'
import { recordIdsMax } from '../../../actors/model/command-id.js'
import { FORMAT_OF } from '../../../actors/model/formats.js'
import type { LogLine } from '../../../actors/model/logic.js'
import type { Clock } from '../../../actors/ports/clock.js'
import type { AppliedCommand, CommandOutcome, Delivery } from '../../../actors/ports/inbox.js'
import type { Journal } from '../../../actors/ports/journal.js'
import { BoundedMap } from '../../../actors/util/bounded-map.js'
import { ListenerList } from '../../../actors/util/listeners.js'
import { childLogger } from '../../../actors/util/logger.js'
import type { Batch, DueReply } from '../commit/batch.js'
import { actionFailure, type FailureReport } from '../commit/failure-report.js'
import type { CommandSources } from '../inbox/command-sources.js'
import type { Hooks } from '../ports/hooks.js'
import type { ShardOptions } from '../ports/shard-options.js'
import type { LostAttempts } from '../recovery/lost-attempts.js'
import { PendingWorkScan } from '../recovery/pending-work-scan.js'
import { PoisonLock } from '../recovery/poison-lock.js'
import { snapshotOf, withState } from '../step/actor-instance.js'
import type { Bindings } from '../step/bindings.js'
import type { Act } from '../step/draft.js'
import { instanceAt } from '../step/history.js'
import { matchesUntil } from '../step/until.js'
import { ActionSends } from './action-sends.js'
import { ActivityRunner, type RunnerDeps } from './activity-runner.js'
import type { FollowedStep, Followers } from './followers.js'

/** Entries folded to give a duplicate command its original reply; with more, it gets the current state. */
const DUPLICATE_FOLD_ENTRIES_MAX = 1_000

/** Log lines with `isOnce` that are remembered. */
const ONCE_LINES_MAX = 10_000

export interface DispatcherDeps extends Pick<ShardOptions, 'time'> {
  readonly journal: Journal
  readonly bindings: Bindings
  readonly clock: Clock
  readonly limits: Limits
  readonly followers: Followers
  readonly runner: ActivityRunner
  readonly onActorError: Hooks['onActorError']
  submit(command: Command): void
  warn(fields: object, message: string): void
  log(actor: Address, line: LogLine): void
}

export class Dispatcher {
  readonly actionSends: ActionSends
  readonly #deps: DispatcherDeps
  readonly #held: HeldReplies
  readonly #logged = new BoundedMap<string, true>(ONCE_LINES_MAX)

  constructor(deps: DispatcherDeps) {
    this.#deps = deps
    this.#held = new HeldReplies(deps)
    this.actionSends = new ActionSends({ ...deps, report: failure => this.#report(failure) })
  }

  dispatch(batch: Batch, now: number): void {
    const { followers, runner } = this.#deps
    this.actionSends.begin(batch.acts)
    for (const due of batch.replies) this.#reply(due)
    followers.notifySteps(batch.entries, batch.stepped)
    followers.notifyPublished(batch.published)
    for (const failure of batch.failures) this.#report(failure)
    for (const act of batch.acts) this.#act(act)
    this.actionSends.finish()
    for (const instance of batch.instances.values())
      runner.reconcile(instance, now, batch.predecessors.get(instance.record.address))
  }

  #reply({ delivery: given, outcome, repeatOf }: DueReply): void {
    const delivery = this.actionSends.delayed(given)
    if (!('applied' in outcome)) return delivery.settle(outcome)
    if (repeatOf === undefined) return this.#held.reply(delivery, outcome.applied)
    try {
      delivery.settle(this.#originalReply(outcome, repeatOf))
    } catch (error) {
      // The sender gets a reply even if the history cannot be read.
      this.#deps.warn(
        { actor: repeatOf.address, error: toErrorValue(error) },
        'could not read the history: the reply to a repeated command has the current state instead of the original one',
      )
      delivery.settle(outcome)
    }
  }

  #originalReply(
    outcome: Extract<CommandOutcome, { applied: unknown }>,
    repeatOf: NonNullable<DueReply['repeatOf']>,
  ): CommandOutcome {
    const { journal, bindings, limits } = this.#deps
    // Repeats the first reply if a snapshot near its entry still exists. Replaying the entries from it blocks the event
    // loop.
    const base = journal.recordAt(repeatOf.address, repeatOf.seq)
    const isFar = repeatOf.seq - (base?.seq ?? 0) > DUPLICATE_FOLD_ENTRIES_MAX
    if (isFar) return outcome
    const then = instanceAt(repeatOf.address, repeatOf.seq, journal, bindings, limits)
    if (then === undefined || then.record.seq !== repeatOf.seq) return outcome
    const { version, at } = then.record
    const { logic } = then.binding
    return {
      ok: true,
      applied: withState({ ...outcome.applied, version, at, logic, snapshot: snapshotOf(then) }, then),
    }
  }

  /** Runs a custom action, or writes a workflow's log line. Best effort: an error is reported and has no other effect. */
  #act(act: Act): void {
    const { address } = act
    const name = 'line' in act ? 'log' : act.name
    const run = () => ('line' in act ? this.#log(address, act.line) : this.actionSends.run(act))
    callSafely(run, thrown => this.#report(actionFailure(address, name, toTracedError(thrown))))
  }

  #log(address: Address, line: LogLine): void {
    if (line.isOnce) {
      const key = `${address} ${line.message}`
      if (this.#logged.get(key)) return
      this.#logged.keep(key, true)
    }
    this.#deps.log(address, line)
  }

  #report({ message, fields, address, error, ...about }: FailureReport): void {
    const { warn, onActorError } = this.#deps
    if (message !== undefined) warn({ actor: address, ...fields, error }, message)
    if (onActorError === undefined) return
    callSafely(
      () => onActorError({ ...about, actor: identityOf(address), error: errorOf(error) }),
      thrown => warn({ actor: address, error: toTracedError(thrown) }, 'onActorError threw'),
    )
  }
}

function callSafely(run: () => unknown, onError: (thrown: unknown) => void): void {
  try {
    const result = run()
    if (types.isPromise(result)) result.catch(onError)
  } catch (thrown) {
    onError(thrown)
  }
}

export interface HeldRepliesDeps {
  readonly followers: Pick<Followers, 'onStep' | 'onEnd'>
  readonly clock: Clock
  readonly limits: Limits
}

/**
 * Replies that wait for the first state, at or after their command, that meets a condition (`Delivery.until`). The
 * sender gets one reply and none of the states between.
 *
 * If the wait ends without such a state, the reply holds the state after the command; the sender then continues with
 * the history, so no state is missed. Invariant: waits are bounded in number, bytes and time, and in the commands
 * applied meanwhile. So the actor still remembers the command's id if the reply is lost and the command is repeated.
 */
export class HeldReplies {
  readonly #deps: HeldRepliesDeps
  readonly #waits = new ListenerList<() => void>()
  #held = 0
  #bytes = 0

  constructor(deps: HeldRepliesDeps) {
    this.#deps = deps
    deps.followers.onEnd(() => {
      for (const giveUp of this.#waits.all()) giveUp()
    })
  }

  /** Replies now or later. Subscribers must be notified of commits after `applied` only after this call. */
  reply(delivery: Delivery, applied: AppliedCommand): void {
    // Keeps only these fields of the delivery: the whole object would keep the buffer of its network message in memory.
    const { until, command, bytes, settle } = delivery
    const matches = until === undefined ? undefined : matchesUntil(command.target, until)
    const { status } = applied.snapshot
    if (matches === undefined || matches(applied.snapshot) || status !== 'active')
      return settle({ ok: true, applied })
    const size = bytes + applied.state.length
    if (!this.#hasSpace(size)) return settle({ ok: true, applied })
    const { followers, clock, limits } = this.#deps
    this.#held++
    this.#bytes += size
    const end = (result: AppliedCommand) => {
      this.#held--
      this.#bytes -= size
      for (const stop of stops) stop()
      settle({ ok: true, applied: result })
    }
    const giveUp = () => end(applied)
    const onStep = ({ entry, instance }: FollowedStep) => {
      const { seq, version, at } = instance.record
      if (seq <= applied.seq) return
      const snapshot = snapshotOf(instance)
      if (matches(snapshot))
        end(withState({ ...applied, seq, version, at, logic: instance.binding.logic, snapshot }, instance))
      else if (
        snapshot.status !== 'active' ||
        entry.outcome === 'failed' ||
        seq - applied.seq >= recordIdsMax(limits) / 2
      )
        giveUp()
    }
    const stops = [
      followers.onStep(command.target, onStep),
      clock.after(limits.untilHeldMs, giveUp),
      this.#waits.add(giveUp),
    ]
  }

  #hasSpace(bytes: number): boolean {
    const { untilHeldMax, untilHeldBytesMax } = this.#deps.limits
    return this.#held < untilHeldMax && this.#bytes + bytes <= untilHeldBytesMax
  }
}

interface Dispatch {
  readonly runner: ActivityRunner
  readonly dispatcher: Dispatcher
  readonly workScan: PendingWorkScan
}

/** Creates the parts through which a host has external effects. */
export function createDispatch(
  options: ShardOptions & { readonly followers: Followers; readonly suspectsLock?: PoisonLock },
  lostAttempts: LostAttempts,
  sources: Pick<CommandSources, 'internalSize'>,
  host: Pick<RunnerDeps, 'submit' | 'read' | 'queues'>,
): Dispatch {
  const { journal, bindings, limits, clock, followers, logger, time, hooks, observer } = options
  const { isStillOwned, isGone, onGone, onAttempt, suspectsLock = new PoisonLock() } = options
  const submit = (command: Command) => host.submit(command)
  const read = (address: Address) => host.read(address)
  const warn = (fields: object, message: string) => logger.warn(fields, message)
  const runner = new ActivityRunner({
    queues: host.queues,
    blobs: options.blobs ?? journal.blobs,
    submit,
    read,
    counted: committed => lostAttempts.counted(committed),
    clock,
    limits,
    hasDeadlines: time !== 'event',
    live: (address, event) => followers.notifyLive(address, event),
    mayBegin: () => isStillOwned?.() !== false,
    // A shard without a cluster has no other members, so their sessions have ended.
    isGone: at => isGone?.(at) !== false,
    lose: onGone ?? submit,
    suspectsLock,
    logger,
    hooks,
    began: onAttempt,
    member: () => ((options.format?.() ?? 0) >= FORMAT_OF.workerNames ? options.member : undefined),
    observer,
  })
  const dispatcher = new Dispatcher({
    journal,
    bindings,
    clock,
    limits,
    followers,
    runner,
    time,
    submit,
    warn,
    log: (actor, { level, fields, message }) => childLogger(logger, { actor })[level](fields, message),
    onActorError: hooks?.onActorError,
  })
  const workScan = new PendingWorkScan(lostAttempts, {
    journal,
    bindings,
    limits,
    countsWaiting: time === 'event',
    // Results that wait to be stepped are bounded too.
    hasSpace: kind => runner.hasSpace(kind) && sources.internalSize < limits.dispatchQueueMax,
    takeOverflow: kind => runner.takeOverflow(kind),
    wantsMore: kind => runner.wantsMore(kind),
    run: counted => runner.run(counted, clock.now()),
    submit,
    read,
    warn,
  })
  return { runner, dispatcher, workScan }
}
