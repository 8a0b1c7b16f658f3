/** Counts what the replay of an actor has compared. */

import type { JournalEntry } from '#actors/model/commit.ts'
import type { ActorInstance } from '../step/actor-instance.ts'
import { coversEffects, coversState } from '../step/entry.ts'
import type { Applied } from '../step/step-result.ts'

export class ReplayCounts {
  entries = 0
  digests = 0
  /** How many entries had effects, and how many of those had a hash to compare. */
  effects = 0
  effectsCompared = 0

  add(entry: JournalEntry, step: Applied, before: ActorInstance | undefined): void {
    this.entries++
    if (coversState(entry)) this.digests++
    if (!hasEffects(step, before)) return
    this.effects++
    if (coversEffects(entry)) this.effectsCompared++
  }
}

/**
 * Whether the step had effects. New invocations and children raise `epoch`, new timers raise `timer`, and all other
 * effects are dispatched.
 */
function hasEffects(
  { instance: { record }, sends, published, afterCommit }: Applied,
  before: ActorInstance | undefined,
): boolean {
  const { epoch, timer } = before?.record ?? { epoch: 0, timer: 0 }
  return (
    sends.length + published.length + afterCommit.length > 0 ||
    record.epoch !== epoch ||
    record.timer !== timer
  )
}
