/**
 * Lets one call outlast the scenario's next messages, as an outage of its provider or a backlog would. The call's
 * result is withheld instead of its attempts failing, so this also works for a call that has only one attempt.
 */

import { endRequestIn } from '#actors/contract/command-verbs.ts'
import { type Address, isBuiltIn } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import { invocationIn } from '#actors/model/record.ts'
import { currentTask } from '#runtime/core/engine/index.ts'
import { beginsHere, type Points } from './points.ts'
import type { ReadRecord, Trace } from './trace.ts'
import type { Disturbance } from './types.ts'

interface OutagesDeps {
  readonly trace: Trace
  readonly points: Points
  /** The label of the run's disturbance. */
  readonly label: string | undefined
  submit(result: Command): void
}

interface EndedCall {
  readonly actor: Address
  readonly activity: string
  /** Counts the actor's calls of that activity, from 1. */
  readonly number: number
  readonly position: number
  /** How many messages the scenario had sent by the call's end. */
  readonly messagesBefore: number
}

export class Outages {
  readonly #deps: OutagesDeps
  readonly #calls: EndedCall[] = []
  readonly #callCounts = new Map<string, number>()
  /** The scenario's events and cancellations, by actor and id, since a held message is stepped twice. */
  readonly #messages = new Set<string>()
  #withheld: { readonly result: Command; readonly untilMessages: number } | undefined
  #isClosed = false

  constructor(deps: OutagesDeps) {
    this.#deps = deps
  }

  /**
   * The outages that can be tried: each call may outlast one, two or all of the later messages. A run for every number
   * would take quadratic time.
   */
  get possible(): Disturbance[] {
    return this.#calls.flatMap(call => {
      const later = this.#messages.size - call.messagesBefore
      const counts = [...new Set([1, 2, later])].filter(count => count >= 1 && count <= later)
      return counts.map(count => outageOf(call, count))
    })
  }

  /** Sees each command before its step. Returns true, and keeps it, if it ends the call that has the run's label. */
  withhold(command: Command, read: ReadRecord): boolean {
    const { trace, points, label } = this.#deps
    this.#countIfMessage(command)
    const activity = activityEndedBy(command, read)
    if (activity === undefined) return false
    const actor = command.target
    const number = (this.#callCounts.get(`${actor}:${activity}`) ?? 0) + 1
    this.#callCounts.set(`${actor}:${activity}`, number)
    const call = { actor, activity, number, position: trace.position, messagesBefore: this.#messages.size }
    this.#calls.push(call)
    // An outage's label ends with the number of messages that the call outlasts. With any other label or none, `outage`
    // gets a label that does not match, so nothing is withheld.
    const count = Number(label?.split(':').at(-1))
    const outage = outageOf(call, count)
    if (!points.reach(outage) || this.#isClosed) return false
    trace.note(`→ ${outage.description}`)
    this.#withheld = { result: command, untilMessages: call.messagesBefore + count }
    return true
  }

  /**
   * Counts a message of the scenario, and ends the outage once enough have come. A refused message counts too: during
   * an outage, it may find its actor still active.
   */
  #countIfMessage(command: Command): void {
    // A command with a `sender` comes from an actor, and not from the scenario.
    if (this.#isClosed || command.sender !== undefined) return
    if (command.kind !== 'message' && endRequestIn(command) === undefined) return
    this.#messages.add(`${command.target} ${command.commandId}`)
    if (this.#withheld !== undefined && this.#messages.size >= this.#withheld.untilMessages) this.release()
  }

  /** Delivers the withheld result, and returns whether there was one. */
  release(): boolean {
    if (this.#withheld === undefined) return false
    const { result } = this.#withheld
    this.#withheld = undefined
    this.#deps.submit(result)
    return true
  }

  /** Call when the scenario has ended. */
  close(): void {
    this.#isClosed = true
    this.release()
  }
}

/**
 * Returns the activity whose call the command ends, if its result can be withheld. That is so only for an attempt in
 * this runtime: a worker waits until its result is stored, and an ask would time out.
 */
function activityEndedBy(command: Command, read: ReadRecord): string | undefined {
  if (command.kind !== 'result' || isBuiltIn(command.target)) return undefined
  // After an error that may be retried, the call may not be over.
  if (command.outcome.status === 'error' && command.outcome.retry) return undefined
  const invocations = read(command.target)?.invocations ?? []
  const task = currentTask(invocations, command.token)
  return task !== undefined && beginsHere(task) ? invocationIn(invocations, command.token)?.src : undefined
}

function outageOf({ actor, activity, number, position }: EndedCall, messages: number): Disturbance {
  const label = `outage:${actor}:${activity}:${number}:${messages}`
  const outlasted = messages === 1 ? 'message' : `${messages} messages`
  const description = `\`${activity}\` of ${actor} outlasted the next ${outlasted}`
  return { kind: 'outage', label, description, actor, activity, position }
}
