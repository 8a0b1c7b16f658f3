/**
 * An upgrade changes an actor's state, but not the timers, events and calls that the actor has already set in motion.
 * A note names such work where it is out of step with the new version. Notes never change what an upgrade does.
 */

import type { Address } from './address.ts'

/**
 * A warning about a timer, a delayed event or a running call that is out of step with an actor's new version.
 *
 * An upgrade calls each delay and each `input` of the work that continues twice: the old function with the old context,
 * and the new function with the new context. Both calls get the present time, equal random numbers, and the event
 * `xstate.upgrade`. A note changes neither the upgrade nor an exit code.
 *
 * An upgrade has a note for:
 * - A timer that keeps its time, if the results differ, and the new one does not lead to the timer's time; or if its
 *   computed delay has become a fixed one that is shorter than the time left.
 * - A timer that is due at once, because the upgrade moves it into the past, or starts it with a computed delay of 0 or
 *   less.
 * - A machine's delayed event that is kept, if the `raise` or `sendTo` actions of that type of event give another delay
 *   or other fields.
 * - A machine's delayed event that no state takes, or that the active states took before and no longer do.
 * - A running activity or child whose `input` gives another value.
 * - A conversation whose running timer is from another `idleMs`.
 * - A workflow's `sleep` or timeout that keeps its time, if the upgrade has no `migrate`, and the new code would have
 *   given the wait another time.
 * - A workflow's `sleep` or timeout that begins again, if after `migrate` the new run waits for a duration, and the old
 *   run had begun such a wait.
 *
 * The comparison has limits:
 * - A function that reads the event which led to its state cannot be compared, because that event is gone.
 * - Perdure cannot look into `enqueueActions` or `assign`. A delayed event or a child that comes from there is named
 *   whenever `migrate` changes the value of a field.
 * - If the old version is not listed under `previous`, the new function stands in for the old one. A change of the code
 *   then shows only in a timer that counts down to a date.
 * - After `migrate`, a workflow is followed only to its first wait for an event or a time. For that, its calls get the
 *   results that they had in the old run. A wait that comes later is not named.
 * - Nothing names an event in a workflow's mailbox that the new code never receives.
 * - Stores get no notes. If no handler takes a store's delayed event any more, the log says so when the event is due.
 * - If a page of a batch is retried, the batch does not count the notes of the actors that it has already upgraded.
 */
export interface UpgradeNote {
  /** What is out of step. The text is the same for all actors that have the same cause. */
  readonly message: string
  /** The times of this actor, if the note is about a timer. */
  readonly detail?: string
}

/** A note that the upgrades of several actors have in common. */
export interface CountedUpgradeNote extends UpgradeNote {
  /** The number of actors that have the note. */
  readonly actors: number
  /** The first of these actors, to which `detail` belongs. */
  readonly actor: Address
}

/** The most messages that are counted. Event types can be computed, so there may be any number of messages. */
const MESSAGES_MAX = 50

/** Merges the notes that have the same message, and adds up their actors. */
export function mergedNotes(notes: readonly CountedUpgradeNote[]): CountedUpgradeNote[] {
  const byMessage = new Map<string, CountedUpgradeNote>()
  for (const note of notes) {
    const first = byMessage.get(note.message)
    byMessage.set(note.message, first === undefined ? note : { ...first, actors: first.actors + note.actors })
  }
  return [...byMessage.values()].slice(0, MESSAGES_MAX)
}

/** Prepares the notes of one actor for `mergedNotes`. */
export function notesOfActor(actor: Address, notes: readonly UpgradeNote[] = []): CountedUpgradeNote[] {
  return notes.map(note => ({ ...note, actors: 1, actor }))
}

export function noteText({ message, detail }: UpgradeNote): string {
  return detail === undefined ? message : `${message} (${detail})`
}

export function countedNoteText({ message, detail, actors, actor }: CountedUpgradeNote): string {
  const example = detail === undefined ? '' : ` (${actor}: ${detail})`
  return `in ${actors} of them, such as ${actor}: ${message}${example}`
}

/** Formats a timer's time for a note. A delay can lead beyond the range of dates. */
export function timeText(ms: number): string {
  return new Date(ms).toJSON() ?? `${ms}`
}
