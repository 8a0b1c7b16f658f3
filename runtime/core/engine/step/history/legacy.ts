/** The rules by which the entries of earlier releases are read and replayed. */

import { digest } from '#actors/codec/digest.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { FIRST_FORMAT } from '#actors/model/formats.ts'
import type { Effect } from '#actors/model/logic.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { RecentCommand } from '#actors/model/record.ts'
import type { Journal } from '#actors/ports/journal.ts'
import type { Binding } from '../actor-instance.ts'
import { parseCommand } from '../parse-command.ts'

/**
 * Whether the entry is from before `effectHashes`. Only a sample of those entries has a digest, which is one exact hash
 * of state and effects.
 */
export function hasLegacyDigest({ format = FIRST_FORMAT }: JournalEntry): boolean {
  return format < PAST_FORMAT_OF.effectHashes
}

/**
 * Returns the digest of a step in the formats before `effectHashes`.
 * @param state as `canonical` returns it
 */
export function legacyDigest(state: unknown, all: readonly Effect[]): string {
  const effects = all.map(effect => {
    if (effect.type === 'act') return { type: 'act', name: effect.name }
    return effect.type === 'log' ? { ...effect, value: loggedDigest(effect.value) } : effect
  })
  return digest({ state, effects })
}

/** Logged values are not stored, so one that cannot be encoded must not fail the command. */
function loggedDigest(value: unknown): string {
  try {
    return digest(value)
  } catch {
    return typeof value
  }
}

/**
 * Before `sentHashes`, an actor remembers only the hash of a command as its schema has returned it.
 * @returns the command as it would have been parsed for the remembered step, or unchanged if the schema refuses it
 */
export function parsedAsThen(command: Command, binding: Binding, then: RecentCommand): Command {
  try {
    return parseCommand(command, binding, then, limits)
  } catch {
    return command
  }
}

/**
 * Prepares an entry for replay. Start entries of the first releases have no version. Such an actor still runs the
 * version it started on, so that is taken from its record.
 * @throws UnavailableError if there is no record.
 */
export function withStartVersion(entry: JournalEntry, journal: Pick<Journal, 'read'>): JournalEntry {
  const { address, command } = entry
  if (command.kind !== 'start' || command.version !== undefined) return entry
  const version = journal.read(address)?.record.version
  if (version === undefined)
    throw new UnavailableError(
      `entry ${entry.seq} cannot be replayed: this start entry names no version, ` +
        'and no record of the actor is retained',
      address,
      false,
    )
  return { ...entry, command: { ...command, version } }
}
