/**
 * The queue of commands that actors have sent and no batch has stepped yet. Every commit stores all of them, so the
 * batch bounds their number and size before each step.
 *
 * Invariant: commands carried over to the next batch are not measured again.
 */
import { encodedLength } from '../../../actors/codec.js'
import type { Command } from '../../../actors/command.js'
import { Queue } from '../inbox/queue.js'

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

  push(command: Command): void {
    const weight = encodedLength(command)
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
