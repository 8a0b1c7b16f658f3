/**
 * Keeps the list of a shard's calls in doubt. Each call is a letter in the journal, and a change replaces that letter.
 * dispatch/calls-in-doubt.ts decides what belongs in the list.
 *
 * Invariant: changes are applied while no commit is being written, so the journal and the index are up to date.
 */

import { UnavailableError } from '#actors/errors/errors.ts'
import { type Address, rootOf } from '#actors/model/address.ts'
import type { CallInDoubt, Commit } from '#actors/model/commit.ts'
import type { Journal, StoredCallInDoubt } from '#actors/ports/journal.ts'
import type { Extension, Host } from '../commit/extension.ts'
import type { OpenCommit } from '../commit/open-commit.ts'

const PAGE_CALLS = 256

/** Gets a call as it is listed, if it is, and returns it as it is to be listed. Undefined takes it off the list. */
export type Change = (listed: CallInDoubt | undefined, open: OpenCommit) => CallInDoubt | undefined

interface Request {
  readonly address: Address
  readonly id: string
  readonly change: Change
  resolve(position: number): void
  reject(error: Error): void
}

export class CallList implements Extension {
  readonly #journal: Journal
  readonly #host: Pick<Host, 'wake'>
  readonly #onListed: (call: StoredCallInDoubt) => void
  /** By root, the id of the letter of each call of its tree. */
  readonly #letters = new Map<Address, Map<string, string>>()
  #lastRead: string | undefined
  /** The requests that wait for a commit, and those in the commit that is being written. */
  #waiting: Request[] = []
  #committing: Request[] = []
  /** The calls that the latest commit changes, as they are afterwards. */
  readonly #changed = new Map<string, CallInDoubt | undefined>()
  #isStopped = false

  /**
   * @param onListed gets each durable letter, also those that the journal has already
   * @param confirm is applied in the first commit to each tentative call that an earlier owner has left
   */
  constructor(
    journal: Journal,
    host: Pick<Host, 'wake'>,
    onListed: (call: StoredCallInDoubt) => void,
    confirm: Change,
  ) {
    this.#journal = journal
    this.#host = host
    this.#onListed = onListed
    this.#readNew(stored => {
      const { command, call } = stored
      if (call.isTentative)
        this.#waiting.push({
          address: command.target,
          id: call.id,
          change: confirm,
          resolve() {},
          reject() {},
        })
      onListed(stored)
    })
  }

  hasCallsOf(root: Address): boolean {
    return this.#letters.has(root)
  }

  /** The durable calls of the actor. */
  of(address: Address): StoredCallInDoubt[] {
    return [...(this.#letters.get(rootOf(address))?.values() ?? [])]
      .map(letter => this.#journal.callInDoubt(letter)!)
      .filter(({ command }) => command.target === address)
  }

  /** Applies the change in the next commit, and resolves with the position of that commit. */
  request(address: Address, id: string, change: Change): Promise<number> {
    return new Promise((resolve, reject) => {
      if (this.#isStopped) return reject(stopped())
      this.#waiting.push({ address, id, change, resolve, reject })
      this.#host.wake()
    })
  }

  /** Applies the change in a commit that is about to be written. */
  apply(address: Address, id: string, change: Change, open: OpenCommit): void {
    const root = rootOf(address)
    const name = nameOf(address, id)
    const letter = this.#letters.get(root)?.get(name)
    const stored = letter === undefined ? undefined : this.#journal.callInDoubt(letter)
    const before = this.#changed.has(name) ? this.#changed.get(name) : stored
    const after = open.removals?.roots.includes(root) ? before : change(before, open)
    if (after === before) return
    this.#changed.set(name, after)
    if (letter !== undefined) open.resolvedLetters.set(letter, { id: letter, how: 'dropped' })
    if (before !== stored && before !== undefined)
      open.callsInDoubt.splice(open.callsInDoubt.indexOf(before), 1)
    if (after !== undefined) open.callsInDoubt.push(after)
  }

  get wantsCommit(): boolean {
    return this.#waiting.length > 0
  }

  beforeCommit(open: OpenCommit): void {
    if (this.#waiting.length === 0) return
    this.#committing = this.#waiting.splice(0)
    for (const { address, id, change } of this.#committing) this.apply(address, id, change, open)
  }

  committed({ removals }: Commit, open: OpenCommit): void {
    if (this.#changed.size > 0) {
      for (const name of this.#changed.keys()) this.#forget(name)
      this.#changed.clear()
      this.#readNew(this.#onListed)
    }
    if (removals !== undefined) for (const root of removals.roots) this.#letters.delete(root)
    if (this.#committing.length > 0)
      for (const { resolve } of this.#committing.splice(0)) resolve(open.position)
  }

  rolledBack(): void {
    this.#changed.clear()
    this.#waiting = [...this.#committing.splice(0), ...this.#waiting]
  }

  stop(): void {
    this.#isStopped = true
    for (const { reject } of [...this.#committing.splice(0), ...this.#waiting.splice(0)]) reject(stopped())
  }

  #forget(name: string): void {
    const root = rootOf(name.slice(0, name.lastIndexOf(' ')))
    const letters = this.#letters.get(root)
    if (letters?.delete(name) && letters.size === 0) this.#letters.delete(root)
  }

  #readNew(onRead: (call: StoredCallInDoubt) => void): void {
    for (;;) {
      const page = this.#journal.callsInDoubt(this.#lastRead, PAGE_CALLS)
      for (const stored of page) {
        const { target } = stored.command
        this.#letters.getOrInsert(rootOf(target), new Map()).set(nameOf(target, stored.call.id), stored.id)
        this.#lastRead = stored.id
        onRead(stored)
      }
      if (page.length < PAGE_CALLS) return
    }
  }
}

function nameOf(address: Address, id: string): string {
  return `${address} ${id}`
}

function stopped(): UnavailableError {
  return new UnavailableError('the runtime ended before the change of the call was committed')
}
