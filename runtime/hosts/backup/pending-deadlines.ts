/** Finds the pending calls that have a deadline, since a move may outlast it. */
import { limits } from '#actors/limits/limits.ts'
import { type Address, BUILT_IN_PREFIX, typeOf } from '#actors/model/address.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { itemsOf } from '#actors/util/shared-list.ts'

/** The calls with one name in all actors of a type. */
export interface PendingDeadline {
  readonly call: string
  readonly count: number
  /** The earliest deadline, in ms since 1970, and the actor that has it. */
  readonly at: number
  readonly actor: Address
}

export class PendingDeadlines {
  readonly #byCall = new Map<string, PendingDeadline>()

  addJournal(journal: Journal): void {
    const cursor = journal.pendingWork()
    const next = () => cursor.next(limits.dueActorsPageMax)
    for (let page = next(); page.length > 0; page = next()) for (const { record } of page) this.#add(record)
  }

  /** Earliest first. */
  list(): PendingDeadline[] {
    return [...this.#byCall.values()].sort((a, b) => a.at - b.at)
  }

  #add({ address: actor, invocations }: ActorRecord): void {
    const type = typeOf(actor)
    if (type.startsWith(BUILT_IN_PREFIX)) return
    for (const { src: call, deadlineAt: at } of itemsOf(invocations)) {
      if (!Number.isFinite(at)) continue
      const key = `${type} ${call}`
      const known = this.#byCall.get(key)
      const earliest = known !== undefined && known.at <= at ? known : { call, at, actor }
      this.#byCall.set(key, { ...earliest, count: (known?.count ?? 0) + 1 })
    }
  }
}
