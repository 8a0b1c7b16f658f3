/**
 * Moves consumer groups to the event log that a restore writes. It is given the events in the order of the former log, each with its
 * old and its new offset, and keeps only the offsets that a group or one of its dead letters refers to.
 */
import { type Address, typeOf } from '../../../actors/model/address.js'
import type { Command } from '../../../actors/model/command.js'
import type { PublishedEvent } from '../../../actors/model/commit.js'
import { eventIdOf, isAfter, isRootOfType, START_OFFSET } from '../../../actors/ports/event-log.js'
import { GROUP_TYPE, type GroupEvent, type GroupState, isWanted } from './group-actor.js'

type OldEvent = Pick<PublishedEvent, 'address' | 'event'> & { readonly id: string }

export class OffsetTranslation {
  readonly #groups = new Map<Address, { readonly state: GroupState; offset: string }>()
  /** New offsets by old id, for pending events and dead letters; undefined until the event is found. */
  readonly #offsets = new Map<string, string | undefined>()
  #missing = 0

  get groups(): number {
    return this.#groups.size
  }

  addGroup(address: Address, state: GroupState): void {
    if (state.source === undefined) return
    this.#groups.set(address, { state, offset: START_OFFSET })
    for (const { offset, retried } of state.pending)
      if (retried?.copy === undefined) this.#offsets.set(eventIdOf(offset), undefined)
  }

  addDeadLetter(command: Command): void {
    const offset = offsetToRead(command)
    if (offset !== undefined) this.#offsets.set(eventIdOf(offset), undefined)
  }

  /** Whether a group has yet to handle the event. */
  needs({ id, address, event }: OldEvent): boolean {
    if (this.#offsets.has(id)) return true
    for (const { state } of this.#groups.values()) {
      const source = state.source!
      if (isAfter(id, state.offset) && isRootOfType(address, source.type) && isWanted(source, event.type))
        return true
    }
    return false
  }

  moved(id: string, offset: string): void {
    if (this.#offsets.has(id)) this.#offsets.set(id, offset)
    for (const group of this.#groups.values()) if (!isAfter(id, group.state.offset)) group.offset = offset
  }

  /** After the last event: the commands that give each group its new offsets. */
  commands(mintId: () => string): Command[] {
    return [...this.#groups].map(([target, { state, offset }]) => {
      const pending = state.pending.map(one => (one.retried?.copy ? one.offset : this.#translate(one.offset)))
      const event: GroupEvent = { type: 'SYNC', generation: state.generation, moved: { offset, pending } }
      return { kind: 'message', commandId: mintId(), target, event: { ...event } }
    })
  }

  /** After the last event: the command of a dead letter, with the new offset of the event that it refers to. */
  deadLetter(command: Command): Command {
    const offset = offsetToRead(command)
    if (offset === undefined || command.kind !== 'message') return command
    return { ...command, event: { ...command.event, offset: this.#translate(offset) } }
  }

  /** An event that had left the former log gets an offset before all others, where it is not found either. */
  #translate(offset: string): string {
    return this.#offsets.get(eventIdOf(offset)) ?? `0.${++this.#missing}`
  }
}

/** Whether it is a consumer's command to its group. It names offsets of the former log, and the consumer repeats what it lacks. */
export function isConsumerCommand(command: Command): boolean {
  return (
    typeOf(command.target) === GROUP_TYPE && command.kind === 'message' && command.event.type !== 'REMOVE'
  )
}

/** For a group's dead letter without a copy of its event, the offset at which a retry reads it. */
function offsetToRead(command: Command): string | undefined {
  if (!isConsumerCommand(command) || command.kind !== 'message') return undefined
  const { type, copy, offset } = command.event
  return type === 'REDELIVER' && copy === undefined && typeof offset === 'string' ? offset : undefined
}
