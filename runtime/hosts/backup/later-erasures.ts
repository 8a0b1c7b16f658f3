/**
 * Repeats, in the copies of a backup's journals, the erasures that were made after the backup. The audit log knows an erased actor only by
 * a hash, so every address that the backup holds is hashed and looked up.
 */
import { blobHashesIn } from '#actors/codec/blob.ts'
import { encode } from '#actors/codec/codec.ts'
import type { Limits } from '#actors/limits/limits.ts'
import { type Address, rootOf, typeOf } from '#actors/model/address.ts'
import { type AuditRecord, auditKeyOf } from '#actors/model/audit.ts'
import type { Command } from '#actors/model/command.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { shardOf } from '#cluster/index.ts'
import { type Holder, JournalSource, openJournal } from '#journal/index.ts'
import { refusalOfErased } from '#runtime/core/engine/index.ts'
import { commitErasures } from '#runtime/core/shard/offline-operations.ts'
import { offlineFeatures } from '#runtime/features/built-in.ts'
import { GROUP_TYPE, publisherOf } from '#runtime/features/consumer-groups/group-actor.ts'
import type { SavedCommand } from './backup-format.ts'

/** The last erasure of each actor, by its `auditKeyOf`. */
export type ErasureList = ReadonlyMap<string, AuditRecord>

interface ErasureDeps {
  readonly holder: Holder
  readonly clock: Clock
  readonly limits: Limits
  readonly signal: AbortSignal
}

const CACHE_KIB = 8 * 1024

export class LaterErasures {
  /** The erased root actors of which the backup held anything. */
  readonly roots = new Set<Address>()
  /** The erasures to repeat, by `auditKeyOf`. `#skipEarlier` removes those that the backup already reflects. */
  readonly #due: Map<string, AuditRecord>
  readonly #deps: ErasureDeps
  /** Blobs that erased actors referred to, and perhaps others. */
  readonly #blobs = new Set<string>()

  constructor(list: ErasureList, deps: ErasureDeps) {
    this.#due = new Map(list)
    this.#deps = deps
  }

  /** @param directories private copies, by shard. */
  async applyTo(directories: readonly string[]): Promise<void> {
    for (const directory of directories) this.#read(directory, journal => this.#skipEarlier(journal))
    if (this.#due.size === 0) return
    for (const directory of directories) this.#read(directory, journal => this.#findRoots(journal))
    const roots = [...this.roots]
    const shards = new Map(roots.map(root => [auditKeyOf(root), shardOf(root, directories.length)]))
    for (const [shard, path] of directories.entries()) {
      // The audit log also gets the erasures of actors that began after this backup, and so are not in it. The next
      // restore may be of another backup.
      const audit = [...this.#due.values()].filter(({ actor }) => (shards.get(actor) ?? 0) === shard)
      // With a thread, a large journal is not compacted in memory.
      using journal = openJournal({ ...this.#deps, path, ownThread: true })
      // Consumer groups of any shard may have copies of their events.
      await commitErasures(roots, audit, { ...this.#deps, ...offlineFeatures(), journal })
      this.#deps.signal.throwIfAborted()
    }
  }

  /**
   * Leaves out the events of erased actors. This and the next two methods filter what a backup holds beside its
   * journals, and must be called after `applyTo`.
   */
  *keptEvents<Event extends { readonly address: Address }>(events: Iterable<Event>): Generator<Event> {
    for (const event of events) if (!this.#isErased(event.address)) yield event
  }

  *keptCommands(commands: Iterable<SavedCommand>): Generator<SavedCommand> {
    for (const saved of commands) {
      // A command about an erased actor is dropped. If another actor waits for its result, that actor gets an error.
      const command = this.#isOfErased(saved.command) ? refusalOfErased(saved.command) : saved.command
      if (command !== undefined && !this.#isErased(command.target)) yield { ...saved, command }
    }
  }

  /**
   * Leaves out the blobs that only erased actors refer to.
   * @param commands all commands that the backup holds beside its journals.
   */
  *keptBlobs(
    hashes: Iterable<string>,
    journals: readonly JournalSource[],
    ...commands: Iterable<SavedCommand>[]
  ): Generator<string> {
    const named = new Set(journals.flatMap(({ pending }) => [...blobHashesIn(encode(pending))]))
    for (const list of commands)
      for (const { command } of list)
        for (const hash of blobHashesIn(encode(command)))
          (this.#isOfErased(command) ? this.#blobs : named).add(hash)
    for (const journal of journals) for (const hash of journal.referencedBlobs()) this.#blobs.delete(hash)
    // `#blobs` now has the blobs of erased actors that no other actor refers to. `named` has those of other commands.
    for (const hash of hashes) if (named.has(hash) || !this.#blobs.has(hash)) yield hash
  }

  #read(directory: string, use: (journal: JournalSource) => void): void {
    const journal = new JournalSource(directory, { ...this.#deps, cacheKib: CACHE_KIB })
    try {
      use(journal)
    } finally {
      journal.close()
    }
  }

  /** Drops the erasures that were made before the backup. After such an erasure, the key may belong to a new actor. */
  #skipEarlier(journal: JournalSource): void {
    const timeOf = (actor: string) => this.#due.get(actor)?.at ?? Number.POSITIVE_INFINITY
    for (const { operation, actor, at } of journal.audit())
      if (operation === 'erase' && at >= timeOf(actor)) this.#due.delete(actor)
    // The list may reach further back than the backup's audit log. An erasure is therefore also earlier if the root at
    // that address has started after it.
    for (const { row, times } of journal.actors()) {
      const actor = auditKeyOf(row.address)
      if (row.address === rootOf(row.address) && timeOf(actor) < (times?.startedAt ?? 0))
        this.#due.delete(actor)
    }
  }

  /**
   * Collects the erased actors of which a journal has anything in `roots`, and their blobs in `#blobs`. It calls
   * `#isErased` for every address, since that is what fills `roots`.
   */
  #findRoots(journal: JournalSource): void {
    const note = (command: Command) => {
      if (this.#isOfErased(command)) for (const hash of blobHashesIn(encode(command))) this.#blobs.add(hash)
    }
    for (const { row } of journal.actors()) this.#isErased(row.address)
    // Events and audit records outlive an actor that retention has removed.
    for (const { address } of journal.events()) this.#isErased(address)
    for (const { address } of journal.audit()) this.#isErased(address)
    for (const { command } of journal.letters()) note(command)
    for (const command of journal.pending) note(command)
    for (const { address, hash } of journal.blobReferences())
      if (this.#isErased(address)) this.#blobs.add(hash)
  }

  /**
   * Whether a command is for an erased actor, or gives a consumer group an event that an erased actor has published.
   */
  #isOfErased(command: Command): boolean {
    const isToGroup = command.kind === 'message' && typeOf(command.target) === GROUP_TYPE
    return this.#isErased(command.target) || (isToGroup && this.#isErased(publisherOf(command.event)))
  }

  /** Returns whether the actor's root was erased after the backup. It also adds such a root to `roots`. */
  #isErased(address: Address | undefined): boolean {
    if (address === undefined || !this.#due.has(auditKeyOf(address))) return false
    this.roots.add(rootOf(address))
    return true
  }
}
