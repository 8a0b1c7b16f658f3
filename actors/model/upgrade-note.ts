/**
 * An upgrade changes an actor's state, but not the timers, events and calls that the actor has already set in motion.
 * A note names such work where it is out of step with the new version. Notes never change what an upgrade does.
 */

import type { Address } from './address.ts'

/** A warning about a timer, a delayed event or a running call that is out of step with an actor's new version. */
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
