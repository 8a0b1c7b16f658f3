/**
 * Wraps a real journal for one process. Writes take time, and the process may die before or during a write, before the
 * write is acknowledged, or while commits are materialized.
 *
 * Invariant: an append that resolves is on the disk, unless the disk is sabotaged.
 */

import { SetupError } from '#actors/errors/errors.ts'
import type { Commit } from '#actors/model/commit.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { withOverrides } from '#runtime/tools/testing/with-overrides.ts'
import type { Disk } from './disk.ts'
import type { DurableModel } from './durable-model.ts'
import type { Random } from './random.ts'
import type { Owner, Scheduler } from './scheduler.ts'

export type WriteFault = 'none' | 'before' | 'inside' | 'after' | 'full' | 'errorBefore' | 'errorAfter'
export type MaterializeFault = 'none' | 'before' | 'inside' | 'after'

export interface JournalDeps {
  readonly scheduler: Scheduler
  readonly random: Random
  readonly process: Owner
  readonly disk: Disk
  readonly durableModel: Pick<DurableModel, 'add' | 'perhaps'>
  writeFault(): WriteFault
  settleFault(): MaterializeFault
  /** Kills the process. `isDone` means that the disk has already simulated the crash. */
  die(why: string, isDone?: boolean): void
  trace(what: string): void
}

export function simulatedJournal(inner: Journal, deps: JournalDeps): Journal {
  const writes = new SimulatedWrites(inner, deps)
  return withOverrides(inner, {
    append: commit => writes.append(commit),
    materialize: () => writes.inPause(() => inner.materialize()),
    useShortPause: () => writes.inPause(() => inner.useShortPause()),
    close: () => {
      if (deps.process.alive) inner.close()
    },
  })
}

class SimulatedWrites {
  readonly #inner: Journal
  readonly #deps: JournalDeps

  constructor(inner: Journal, deps: JournalDeps) {
    this.#inner = inner
    this.#deps = deps
  }

  append(commit: Commit): Promise<void> {
    const { process, scheduler, random } = this.#deps
    if (!process.alive) return new Promise(() => {})
    const fault = this.#deps.writeFault()
    this.#deps.trace(
      `append ${commit.first} +${commit.entries.length}${fault === 'none' ? '' : ` (${fault})`}`,
    )
    return new Promise((resolve, reject) => {
      if (fault === 'before') return this.#deps.die('before a commit was written')
      const write = () => {
        this.#write(commit, fault).then(
          () => scheduler.schedule(random.chance(0.5) ? 0 : random.between(0, 4), resolve, process),
          reject,
        )
      }
      scheduler.schedule(random.chance(0.5) ? 0 : random.between(0, 6), write, process)
    })
  }

  /** Never settles if the fault kills the process. */
  async #write(commit: Commit, fault: WriteFault): Promise<void> {
    const { disk, durableModel } = this.#deps
    if (fault === 'full') throw new SetupError('JournalFull', 'no room, says the simulation')
    if (fault === 'errorBefore') throw new Error('the disk is gone, says the simulation')
    if (fault === 'inside') {
      durableModel.perhaps(commit)
      await disk.tear(() => this.#inner.append(commit))
      this.#deps.die('inside a commit', true)
      return new Promise(() => {})
    }
    await this.#inner.append(commit)
    disk.synced()
    durableModel.add(commit)
    if (fault === 'errorAfter') throw new Error('the disk went after the write, says the simulation')
    if (fault !== 'after') return
    this.#deps.die('after a commit, before anybody heard')
    return new Promise(() => {})
  }

  inPause(work: () => void): void {
    const { disk, process } = this.#deps
    if (!process.alive) return
    const fault = this.#deps.settleFault()
    if (fault === 'before') return this.#deps.die('before settling')
    disk.unsynced(work)
    if (fault === 'inside') this.#deps.die('inside settling')
    if (fault === 'after') {
      disk.synced()
      this.#deps.die('after settling')
    }
  }
}
