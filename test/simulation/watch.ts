/**
 * Checks the runtime's outputs while a simulation runs: nothing leaves the process before it is durable, and no
 * at-most-once effect occurs twice.
 */
import type { ActivityPolicy } from '#actors/model/logic.ts'
import type { Runtime } from '#runtime/api/client/types.ts'
import type { ClientReply, Submission } from './clients.ts'
import type { Definitions } from './definitions.ts'
import type { DurableModel } from './durable-model.ts'
import type { Owner } from './scheduler.ts'

export interface WatchDeps {
  readonly durableModel: DurableModel
  readonly definitions: Definitions
  trace(what: string): void
  fail(what: string): void
}

export class Watch {
  readonly #deps: WatchDeps
  /** For each attempt, the process that last began it. */
  readonly #began = new Map<string, string>()
  /** Processes that stopped gracefully: the next process may repeat their attempts under the same numbers. */
  readonly #stopped = new Set<string>()

  constructor(deps: WatchDeps) {
    this.#deps = deps
  }

  /** Subscribes to the counters' states and published events, for as long as the process is alive. */
  follow(process: Owner & { readonly runtime: Runtime }): void {
    const { durableModel, definitions, fail } = this.#deps
    for (const key of ['x', 'y', 'ends', 'poked-r', 'poked-s']) {
      const counter = process.runtime.actor(definitions.counter, key)
      let [lastSeq, lastTold] = [0, -1]
      counter.subscribe(({ seq }) => {
        if (seq > durableModel.seqOf(counter.id))
          fail(`${counter.id}: told of entry ${seq}, which is not durable`)
        if (lastSeq !== 0 && seq !== lastSeq + 1)
          fail(`${counter.id}: told of entry ${seq} after entry ${lastSeq}`)
        lastSeq = seq
      })
      counter.on('COUNTED', event => {
        const at = durableModel.published.findIndex(
          one => one.address === counter.id && JSON.stringify(one.event) === JSON.stringify(event),
        )
        if (at === -1) fail(`${counter.id}: told of ${JSON.stringify(event)}, which is not durable`)
        if (at <= lastTold) fail(`${counter.id}: told of ${JSON.stringify(event)} twice, or out of order`)
        lastTold = at
      })
    }
  }

  stopped(process: string): void {
    this.#stopped.add(process)
  }

  /** Checks an activity attempt as it begins. */
  began(process: string, name: string, attempt: number, { once, attempts }: ActivityPolicy): void {
    const { durableModel, trace, fail } = this.#deps
    trace(`begins ${name}`)
    const requested = durableModel.requested.get(name)
    if (requested === undefined) fail(`${name} began, and no commit asks for it`)
    if (once && requested !== 'started') fail(`${name} began before its beginning was durable`)
    if (attempt > attempts) fail(`${name} began, and ${attempts} attempts are allowed`)
    const before = this.#began.get(name)
    if (before !== undefined && (once || !this.#stopped.has(before))) fail(`${name} began twice`)
    this.#began.set(name, process)
  }

  answered({ order, address }: Submission, { position, seen, duplicate }: ClientReply): void {
    const { durableModel, fail } = this.#deps
    const entry = durableModel.entries[position - 1]
    if (entry === undefined)
      return fail(`${order.id} was answered at position ${position}, which is not durable`)
    if (entry.address !== address)
      fail(`${order.id} to ${address} was answered at position ${position}, an entry of ${entry.address}`)
    if (seen !== undefined && seen.seq !== entry.seq && !duplicate)
      fail(`${order.id} became entry ${entry.seq} and was shown entry ${seen.seq}`)
  }
}
