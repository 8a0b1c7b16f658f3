/**
 * Sets aside pending commands for actors whose version is not registered in this runtime. Every commit carries them
 * forward until a runtime with that version starts. Asks are not set aside: their senders get an error immediately.
 */
import { idOf } from '../../../actors/address.js'
import type { Command } from '../../../actors/command.js'
import type { Journal } from '../../../actors/journal.js'
import type { ShardHostOptions } from '../shard-host-options.js'
import type { Bindings } from '../step/bindings.js'

export interface PartitionedPending {
  /** Commands that can be stepped, in order. */
  readonly pending: readonly Command[]
  readonly held: readonly Command[]
}

export function partitionPending({
  journal,
  bindings,
  logger,
}: Pick<ShardHostOptions, 'journal' | 'bindings' | 'logger'>): PartitionedPending {
  const pending: Command[] = []
  const held: Command[] = []
  for (const command of journal.pending())
    (isVersionMissing(command, journal, bindings) ? held : pending).push(command)
  if (held.length > 0)
    logger.warn({ commands: held.length }, 'commands wait for a version that was not given')
  return { pending, held }
}

function isVersionMissing(command: Command, journal: Journal, bindings: Bindings): boolean {
  if (command.kind === 'message' && command.ask !== undefined) return false
  const version = versionOf(command, journal)
  return version !== undefined && !bindings.hasVersion(idOf(command.target).type, version)
}

function versionOf(command: Command, journal: Journal): string | undefined {
  if (command.kind === 'operator' && command.order.type === 'spawn') return command.order.version
  try {
    return journal.read(command.target)?.record.version
  } catch {
    // The record is damaged, which the step will report.
    return undefined
  }
}
