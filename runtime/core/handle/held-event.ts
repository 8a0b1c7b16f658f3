/**
 * Waits until an actor applies an event that it has held, since the `until` of an `ask` counts only from then. It reads
 * the history: sending the command again could apply it twice, if the actor has forgotten its id meanwhile.
 */

import type { Api } from '#actors/contract/contract.ts'
import { PerdureError, RemovedError } from '#actors/errors/errors.ts'
import { stepFailed } from '#actors/errors/wire-error.ts'
import type { Address } from '#actors/model/address.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import type { AppliedCommand } from '#actors/ports/inbox.ts'
import { type CommittedState, outlineOf, type StateSource } from './service.ts'
import type { Deadline, Reached } from './wait.ts'

/**
 * Returns the result of the step that applies the held event. After a timeout the event stays held.
 * @throws TimeoutError, StepFailedError, RemovedError; `NotHandled` if the actor refuses the event, or ends before it
 */
export async function awaitHeldEvent(
  { address, service }: Reached<StateSource>,
  api: Pick<Api, 'history'>,
  held: AppliedCommand,
  deadline: Deadline,
): Promise<AppliedCommand> {
  // If the actor has already ended, the caller does not wait, and gets the result which says that the event is held.
  if (outlineOf(held).status !== 'active') return held
  const { commandId, duplicate, created, durability } = held
  const awaiting = { what: 'the wait for a held event', commandId }
  return deadline.wait<AppliedCommand>(awaiting, (resolve, reject) => {
    const search = new EntrySearch(address, api, held)
    let isOver = false
    const check = async (now: CommittedState | undefined): Promise<void> => {
      const entry = isOver ? undefined : await search.findUpTo(now)
      if (entry === undefined) return
      const receipt = { commandId, duplicate, created, durability, position: entry.position }
      // Only the first state is taken, which is the one after `entry`.
      for await (const { seq, version, at, state, logic, snapshot } of service.states(address, entry.seq - 1))
        return resolve({
          ...receipt,
          handled: entry.outcome === 'applied',
          seq,
          version,
          at,
          state,
          logic,
          snapshot,
        })
      throw new RemovedError(address)
    }
    const watch = service.watch(address, {
      next: now => {
        // The checks run one after another, since they share the position of `search`.
        checked = checked.then(() => check(now)).catch(reject)
      },
      lost: error => reject(error ?? new RemovedError(address)),
    })
    let checked = watch.now().then(check).catch(reject)
    return () => {
      isOver = true
      watch.stop()
    }
  })
}

/** Reads each later entry of the actor once. */
class EntrySearch {
  readonly #address: Address
  readonly #api: Pick<Api, 'history'>
  readonly #commandId: string
  #seq: number

  constructor(address: Address, api: Pick<Api, 'history'>, { commandId, seq }: AppliedCommand) {
    this.#address = address
    this.#api = api
    this.#commandId = commandId
    this.#seq = seq
  }

  /** Returns the entry that has applied the event, or undefined if it is still held in that state. */
  async findUpTo(now: CommittedState | undefined): Promise<JournalEntry | undefined> {
    const [actorId, commandId] = [this.#address, this.#commandId]
    if (now === undefined) throw new RemovedError(actorId)
    const { status } = outlineOf(now)
    // The operation `undefer` releases the event. The event's own entry follows in the same commit, and applies it or
    // holds it again. So if `isReleased` is still true after the last entry, the actor has refused the event.
    let isReleased = false
    for await (const entry of now.seq > this.#seq ? this.#unreadEntries() : []) {
      const { command, outcome, seq, error } = entry
      if (command.kind === 'operator' && command.order.type === 'undefer')
        isReleased ||= command.order.commandId === commandId
      if (command.commandId !== commandId) continue
      if (outcome === 'failed') throw stepFailed(actorId, seq, error!)
      if (outcome !== 'held') return entry
      isReleased = false
    }
    if (status === 'active' && !isReleased) return undefined
    const what = isReleased ? 'has refused' : `has ended (status '${status}') before it took`
    const fate = status === 'error' && !isReleased ? 'is kept for a retry' : 'is now a dead letter'
    const message = `${actorId} ${what} the event that it had held, which ${fate}`
    throw new PerdureError('NotHandled', message, { actorId, details: { commandId, status } })
  }

  async *#unreadEntries(): AsyncGenerator<JournalEntry> {
    for (;;) {
      const page = await this.#api.history({ address: this.#address, after: this.#seq })
      if (page.length === 0) return
      this.#seq = page.at(-1)!.seq
      yield* page
    }
  }
}
