/**
 * Detects whether changed code makes other calls than an actor's history has recorded.
 *
 * A reset, a fork or a retry rebuilds an earlier state with today's code, and a replay matches calls by their position.
 * Suppose the history has a call of `charge`, and today's code calls `reserve` first. `reserve` would get the result or
 * the idempotency key of `charge`, and `charge` would run again.
 */

import { PerdureError } from '#actors/errors/errors.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { Invocation } from '#actors/model/record.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { type ActorInstance, effectsDiffer, keyHashesOf, type StepResult } from '../engine/index.ts'
import { type ReplayedStep, replacesState } from './replayed-steps.ts'
import { invocationOf, resultIn } from './retry/failure.ts'

/** A call that began in entry `seq`. Its `epoch` is its number among all the calls and children of the actor. */
interface Begun {
  readonly id: string
  readonly epoch: number
  readonly seq: number
}

/** Collects from successive replayed steps the calls that are not the recorded ones. */
export class ChangedCalls {
  /** The invocations whose activity or input is not that of their recorded key. */
  readonly others: Begun[] = []
  /**
   * The invocations that have no key to compare, and began in a step whose effects have changed. Each may have changed
   * too.
   */
  readonly unkeyed: Begun[] = []
  /** The positions of the steps whose replayed effects differ from the recorded ones. */
  readonly positions = new Set<number>()
  /** The id of the first recorded call whose result has gone to a call of another name. */
  misdirected: string | undefined
  readonly #storeId: string | undefined
  /** An upgrade may have renamed the calls up to this epoch. */
  #renamedEpoch: number | undefined

  constructor(storeId: string | undefined) {
    this.#storeId = storeId
  }

  add(step: Pick<ReplayedStep, 'entry' | 'before' | 'after' | 'hasOtherEffects'>): void {
    const { entry, before, after, hasOtherEffects } = step
    const lastEpoch = before?.record.epoch ?? 0
    this.#renamedEpoch ??= lastEpoch
    // A reset, a fork, an upgrade or a resumption stores a whole state, so earlier differences no longer matter.
    if (replacesState(entry)) {
      this.others.length = this.unkeyed.length = 0
      this.misdirected = undefined
      this.#renamedEpoch = after?.record.epoch
      return
    }
    const [token, invocation] = [resultIn(step)?.token, invocationOf(step)]
    if (token && invocation && token.epoch > this.#renamedEpoch && token.id !== invocation.id)
      this.misdirected ??= token.id
    if (!hasOtherEffects) return
    this.positions.add(entry.position)
    for (const invocation of itemsOf(after?.record.invocations ?? [])) {
      // Only the calls that began in this step are compared. `keyHashes` is taken from the recorded entry, and
      // `keyHashesOf` computes it from the activity and input that today's code has given.
      if (invocation.epoch <= lastEpoch) continue
      const begun = { id: invocation.id, epoch: invocation.epoch, seq: entry.seq }
      if (invocation.keyHashes === undefined || this.#storeId === undefined) this.unkeyed.push(begun)
      else if (invocation.keyHashes !== keyHashesOf(this.#storeId, invocation)) this.others.push(begun)
    }
  }
}

/**
 * Refuses a rebuilt state if today's code has given a finished call another input, or has added such a call.
 * @param then the earlier state, rebuilt from the history of `now`
 * @param replayed the calls of the replay that has rebuilt `then`
 * @throws PerdureError `NotHandled`
 */
export function assertSameCalls(then: ActorInstance, now: ActorInstance, replayed: ReplayedCalls): void {
  const { calls, reader } = then.binding.logic
  const isWorkflow = reader !== undefined
  // A workflow's logic has no `calls` if its definition accepts changed inputs.
  if (isWorkflow && (calls === undefined || now.binding.logic.calls === undefined)) return
  // An `each` that runs again keeps the results of its finished items.
  const partlyDone = itemsOf(then.record.invocations).filter(({ tasks }) =>
    itemsOf(tasks).some(({ state }) => state === 'done'),
  )
  // Decides whether a changed call matters. `continueAsNew` is no call here, but stands for the input of the run.
  const counts = (id: string, isFinished: boolean) =>
    // An upgrade has passed the input through the new version's schema.
    id === 'continueAsNew'
      ? then.record.version === now.record.version
      : isFinished || partlyDone.some(invocation => invocation.id === id)
  const changed = calls?.isSameRun(then.state, now.state)
    ? calls.changed(then.state, now.state, counts)
    : replayed.firstChanged(then, partlyDone)
  if (changed === undefined) return
  const { address: actorId, seq } = then.record
  throw new PerdureError(
    'NotHandled',
    `${actorId}: its state after entry ${seq} cannot be rebuilt, since its code now gives the finished step '${changed}' ` +
      "another input than its history has, or that step is new. Choose an earlier entry, or in a workflow guard the change with patched('…')",
    { actorId },
  )
}

/**
 * Follows the replay that rebuilds a state, to find a finished call that has changed. This serves machines, and runs
 * that a workflow has left behind, as by `continueAsNew`.
 */
export class ReplayedCalls {
  readonly #storeId: string | undefined
  #calls: ChangedCalls
  /** The children that began in a step with other effects. */
  #children: Pick<Begun, 'id' | 'epoch'>[] = []

  constructor(storeId: string | undefined) {
    this.#storeId = storeId
    this.#calls = new ChangedCalls(storeId)
  }

  readonly add = (entry: JournalEntry, previous: ActorInstance | undefined, result: StepResult): void => {
    const after = result.kind === 'applied' ? result.instance : previous
    // The entries before an actor's first one are those of an earlier actor at its address.
    const isFirst = entry.position === after?.record.incarnation
    if (isFirst) [this.#calls, this.#children] = [new ChangedCalls(this.#storeId), []]
    const before = isFirst ? undefined : previous
    const hasOtherEffects = result.kind === 'applied' && effectsDiffer(entry, result.entry)
    this.#calls.add({ entry, before, after, hasOtherEffects })
    if (!hasOtherEffects) return
    for (const child of after?.record.children ?? [])
      if (child.epoch > (before?.record.epoch ?? 0)) this.#children.push(child)
  }

  /** Returns the id of the first changed call that has given the rebuilt actor a result. */
  firstChanged({ record, binding }: ActorInstance, partlyDone: readonly Invocation[]): string | undefined {
    // A call that is still running in the rebuilt state has given the actor no result, so it is allowed to differ.
    const withoutResults = new Set([...record.invocations, ...record.children].map(({ epoch }) => epoch))
    for (const { epoch } of partlyDone) withoutResults.delete(epoch)
    // Workflows and agents have a `reader`. Their children have no key to compare, so each finished child that began in
    // a step with other effects counts as changed.
    const children = binding.logic.reader === undefined ? [] : this.#children
    const { others, unkeyed, misdirected } = this.#calls
    return (
      [...children, ...others, ...unkeyed].find(({ epoch }) => !withoutResults.has(epoch))?.id ?? misdirected
    )
  }
}
