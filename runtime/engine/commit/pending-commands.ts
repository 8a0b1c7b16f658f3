/**
 * The queue of commands that actors have sent and no batch has stepped yet. Every commit stores all of them, so the
 * batch bounds their number and size before each step.
 *
 * Invariant: commands carried over to the next batch are not measured again.
 */

import { encodedLength } from '../../../actors/codec/codec.js'
import { idOf } from '../../../actors/model/address.js'
import type { Command } from '../../../actors/model/command.js'
import { CURRENT_FORMAT, FORMAT_OF } from '../../../actors/model/formats.js'
import type { Journal } from '../../../actors/ports/journal.js'
import { Queue } from '../../util/queue.js'
import type { ShardOptions } from '../ports/shard-options.js'
import type { Bindings } from '../step/bindings.js'

/** Encoded sizes of the commands in each array returned by `toArray`. */
const weights = new WeakMap<readonly Command[], readonly number[]>()

export class PendingCommands {
  readonly #commands = new Queue<Command>()
  readonly #weights = new Queue<number>()
  #bytes = 0

  /** @param carried the previous batch's `toArray()`, or the journal's pending commands. */
  constructor(carried: readonly Command[]) {
    this.replace(carried)
  }

  get size(): number {
    return this.#commands.size
  }

  get bytes(): number {
    return this.#bytes
  }

  /** For a command that a step has sent. Most are alone here and are stepped at once; such a one is not measured, and counts no bytes. */
  pushSent(command: Command): void {
    this.push(command, this.size === 0 ? 0 : encodedLength(command))
  }

  push(command: Command, weight = encodedLength(command)): void {
    this.#commands.push(command)
    this.#weights.push(weight)
    this.#bytes += weight
  }

  shift(): Command | undefined {
    this.#bytes -= this.#weights.shift() ?? 0
    return this.#commands.shift()
  }

  replace(commands: readonly Command[]): void {
    const known = weights.get(commands) ?? commands.map(command => encodedLength(command))
    this.#commands.replace(commands)
    this.#weights.replace(known)
    this.#bytes = known.reduce((sum, weight) => sum + weight, 0)
  }

  /** Oldest first. Does not empty the queue. */
  toArray(): readonly Command[] {
    const commands = this.#commands.toArray()
    if (commands.length > 0) weights.set(commands, this.#weights.toArray())
    return commands
  }
}

export interface PartitionedPending {
  /** Commands that can be stepped, in order. */
  readonly pending: readonly Command[]
  readonly held: readonly Command[]
}

/**
 * Sets aside pending commands for actors whose version is not registered in this runtime. Every commit carries them
 * forward until a runtime with that version starts. Asks are not set aside: their senders get an error immediately.
 */
export function partitionPending({
  journal,
  bindings,
  logger,
  deploy,
  format,
}: Pick<ShardOptions, 'journal' | 'bindings' | 'logger' | 'deploy' | 'format'>): PartitionedPending {
  // A member holds them when they are stepped (held-for-code.ts).
  if (deploy !== undefined && (format?.() ?? CURRENT_FORMAT) >= FORMAT_OF.heldForCode)
    return { pending: journal.pending(), held: [] }
  const pending: Command[] = []
  const held: Command[] = []
  for (const command of journal.pending())
    (isVersionMissing(command, journal, bindings) ? held : pending).push(command)
  if (held.length > 0)
    logger.warn(
      { commands: held.length },
      "commands wait for a version that is not registered: list it under 'previous' in the definition",
    )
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
