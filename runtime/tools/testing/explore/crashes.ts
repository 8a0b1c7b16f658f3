/**
 * Crashes a runtime in the middle of a commit, and lets the scenario go on like a client in another process: its commands that have
 * no reply are sent again under their ids, and its waits get the states that they have missed.
 */

import type { Command } from '#actors/model/command.ts'
import type { Commit } from '#actors/model/commit.ts'
import type { AppliedCommand } from '#actors/ports/inbox.ts'
import { instanceAt } from '#runtime/core/engine/index.ts'
import type { SubmitUntil } from '#runtime/core/handle/send-order.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'

export class Crashes {
  readonly #engine: EmbeddedRuntime
  /** For each command without a reply, in their order, the function that sends it. */
  readonly #unanswered = new Set<() => void>()

  constructor(engine: EmbeddedRuntime) {
    this.#engine = engine
    const submit = engine.service.submit.bind(engine.service)
    engine.service.submit = (command: Command, until?: SubmitUntil) =>
      this.#resending(() => submit(command, until))
  }

  /**
   * Restarts the runtime, and sends the unanswered commands again.
   * @param written the commit that is durable but was not dispatched, if any
   */
  crash(written: Commit | undefined): void {
    this.#engine.restart()
    if (written !== undefined) this.#catchUp(written)
    for (const send of this.#unanswered) send()
  }

  /** Submits a command, and keeps it in `#unanswered` until it has a reply, so that a crash can send it again. */
  #resending(submit: () => Promise<AppliedCommand>): Promise<AppliedCommand> {
    return new Promise((resolve, reject) => {
      let latest: Promise<AppliedCommand>
      const send = () => {
        const sent = submit()
        const finish = () => {
          // The command was sent again after a crash, so the outcome of this earlier submission is ignored.
          if (sent !== latest) return
          this.#unanswered.delete(send)
          sent.then(resolve, reject)
        }
        latest = sent
        sent.then(finish, finish)
      }
      send()
      this.#unanswered.add(send)
    })
  }

  /** Gives the scenario's waits the states and events of a commit that was stored but never dispatched. */
  #catchUp({ entries, published }: Commit): void {
    const { shard, bindings, service } = this.#engine
    const { host, journal } = shard
    for (const entry of entries) {
      const { address, seq } = entry
      const last = host.read(address)
      // A commit can have several entries of one actor. The state after the last of them is the actor's present state,
      // and the earlier states are rebuilt from the journal.
      const isLast = last === undefined || last.record.seq === seq
      const instance = isLast ? last : instanceAt(address, seq, { journal, bindings, limits: service.limits })
      if (instance === undefined) continue
      const ofEntry = published.filter(({ position }) => position === entry.position)
      host.followers.dispatch({ entries: [entry], stepped: [instance], published: ofEntry })
    }
  }
}
