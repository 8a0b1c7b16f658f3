/**
 * The dead letters that a batch creates and removes.
 *
 * Invariant: a letter is removed once, by the commit that records its outcome.
 */

import type { ErrorValue } from '../../../actors/errors/errors.js'
import type {
  Command,
  DeadLetterOperation,
  InvocationToken,
  OperatorCommand,
} from '../../../actors/model/command.js'
import type { DeadLetter, ResolvedLetter } from '../../../actors/model/commit.js'
import type { StoredDeadLetter } from '../../../actors/ports/journal.js'
import { isDeadLetterOperation } from '../step/apply-operation.js'

export interface DeadLetterCommand extends OperatorCommand {
  readonly order: DeadLetterOperation
}

export function isDeadLetterCommand(command: Command): command is DeadLetterCommand {
  return command.kind === 'operator' && isDeadLetterOperation(command.order)
}

/** A dead letter's command, prepared for redrive. Its crash count is reset. */
export function redrivenCommand({ id, command }: StoredDeadLetter): Command {
  const { attempts: _, unheard: __, callerVersion: ___, ...original } = command
  return { ...original, redriven: id }
}

/**
 * The token under which another actor waits for this command: an ask, or the start of a child or linked actor. If that
 * actor has already handled the failure, a redrive would contradict what it has done since.
 */
export function awaitingToken(command: Command): InvocationToken | undefined {
  if (command.kind === 'message') return command.ask?.replyTo
  if (command.kind === 'start') return command.link
  return command.kind === 'operator' && command.order.type === 'spawn' ? command.order.token : undefined
}

/** The error for a command whose step keeps killing the process. */
export function poisonError({ attempts }: Command): ErrorValue {
  const message = `its step was begun ${attempts} times and never ended; the process was killed each time`
  return { name: 'Poisonous', message, code: 'Poisonous' }
}

export function isPoisonous({ error }: Pick<StoredDeadLetter, 'error'>): boolean {
  return error.name === 'Poisonous'
}

export class DeadLetterChanges {
  readonly dead: DeadLetter[] = []
  readonly #settled = new Map<string, ResolvedLetter>()
  readonly #committed: (id: string) => StoredDeadLetter | undefined

  /** @param committed looks up a letter in the journal. */
  constructor(committed: (id: string) => StoredDeadLetter | undefined) {
    this.#committed = committed
  }

  /** The letter that an operation refers to; undefined if it was removed or belongs to another actor. */
  find({ order, target }: DeadLetterCommand): StoredDeadLetter | undefined {
    if (this.#settled.has(order.letter)) return undefined
    const letter = this.#committed(order.letter)
    return letter?.command.target === target ? letter : undefined
  }

  settle({ order }: DeadLetterCommand): void {
    const { letter: id } = order
    const dropped = { id, how: 'dropped' as const }
    if (order.type === 'redrive') this.#settled.set(id, { id, how: 'redriven' })
    else this.#settled.set(id, order.reason === undefined ? dropped : { ...dropped, reason: order.reason })
  }

  /** Drops the letters that match, of the stored ones and of the new ones. */
  erase(stored: readonly StoredDeadLetter[], matches: (letter: DeadLetter) => boolean): void {
    for (const { id } of stored.filter(matches))
      if (!this.#settled.has(id)) this.#settled.set(id, { id, how: 'dropped' })
    const kept = this.dead.splice(0).filter(letter => !matches(letter))
    for (const letter of kept) this.dead.push(letter)
  }

  /** Removes the letter of a held command that is stepped now. */
  release(id: string): void {
    this.#settled.set(id, { id, how: 'redriven' })
  }

  get settled(): readonly ResolvedLetter[] {
    return [...this.#settled.values()]
  }

  get isEmpty(): boolean {
    return this.dead.length === 0 && this.#settled.size === 0
  }
}
