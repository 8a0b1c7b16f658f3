/** Builds commits for journal tests, with consistent seqs and positions. */

import { createHash } from 'node:crypto'
import type { Address } from '#actors/model/address.ts'
import type { Command } from '#actors/model/command.ts'
import type {
  Commit,
  JournalEntry,
  Letter,
  Loss,
  PublishedEvent,
  RecordIndex,
  Removals,
  ResolvedLetter,
} from '#actors/model/commit.ts'
import type { ActorRecord } from '#actors/model/record.ts'
import type { Journal } from '#actors/ports/journal.ts'

export const T0 = Date.UTC(2026, 0, 1)

/** One command applied to one actor, and the actor's record after it. */
export interface Applied {
  readonly address: Address
  readonly event?: { readonly type: string; readonly [field: string]: unknown }
  readonly at?: number
  readonly index?: Partial<RecordIndex>
  readonly record?: Partial<ActorRecord>
  readonly entry?: Partial<JournalEntry>
  readonly persistSnapshot?: boolean
}

export interface CommitExtras {
  readonly pending?: readonly Command[]
  readonly published?: readonly PublishedEvent[]
  readonly letters?: readonly Letter[]
  readonly resolvedLetters?: readonly ResolvedLetter[]
  readonly losses?: readonly Loss[]
  readonly removals?: Removals
}

/** Makes commits one after the other, counting seqs and positions. */
export class CommitMaker {
  #position: number
  readonly #seqs = new Map<Address, number>()
  readonly #born = new Map<Address, number>()

  constructor(position = 0) {
    this.#position = position
  }

  get position(): number {
    return this.#position
  }

  /** The next entry at the root's address starts a new actor. */
  forget(root: Address): void {
    this.#born.delete(root)
  }

  make(applied: readonly Applied[], extras: CommitExtras = {}): Commit {
    const first = this.#position + 1
    const entries = applied.map(one => this.#entry(one))
    const changes = new Map<Address, Commit['records'][number]>()
    applied.forEach((one, index) => {
      const before = changes.get(one.address)
      const change = this.#change(one, entries[index]!)
      changes.set(one.address, {
        ...change,
        persistSnapshot: change.persistSnapshot || (before?.persistSnapshot ?? false),
      })
    })
    const at = T0 + this.#position
    return {
      first,
      at,
      entries,
      records: [...changes.values()],
      pending: [],
      published: [],
      letters: [],
      resolvedLetters: [],
      ...extras,
    }
  }

  #entry({ address, event = { type: 'GO' }, at, entry }: Applied): JournalEntry {
    const seq = (this.#seqs.get(address) ?? 0) + 1
    this.#seqs.set(address, seq)
    const position = ++this.#position
    if (!this.#born.has(address)) this.#born.set(address, position)
    const command: Command = { kind: 'message', commandId: `c-${position}`, target: address, event }
    return { address, seq, position, at: at ?? T0 + position, command, outcome: 'applied', ...entry }
  }

  #change(
    { address, index, record, persistSnapshot }: Applied,
    entry: JournalEntry,
  ): Commit['records'][number] {
    const { seq, position, at } = entry
    return {
      record: {
        address,
        incarnation: this.#born.get(address) ?? position,
        version: 'v1',
        seq,
        position,
        at,
        status: 'active',
        state: new Uint8Array([seq % 256, position % 256]),
        timers: [],
        invocations: [],
        children: [],
        epoch: 0,
        timer: 0,
        recent: [{ commandId: `c-${position}`, payload: 'p', seq, position, at, handled: true }],
        ...record,
      },
      index: { value: 'idle', tags: [], hasWork: false, ...index },
      persistSnapshot: persistSnapshot ?? false,
    }
  }
}

/** Appends a commit that only removes. */
export function remove(journal: Journal, removals: Partial<Removals>): Promise<void> {
  const extras = {
    pending: journal.pending(),
    removals: { roots: [], bases: [], isErasure: false, ...removals },
  }
  return journal.append(new CommitMaker(journal.position).make([], extras))
}

/** Prunes a history up to an entry, if it has that entry and a later one. The base has the actor's present state. */
export async function prune(journal: Journal, address: Address, seq: number): Promise<void> {
  const [entry, next] = journal.entries(address, seq - 1, 2)
  if (entry?.seq !== seq || next === undefined) return
  await remove(journal, { bases: [{ ...journal.read(address)!.record, seq, position: entry.position }] })
}

/** A text of that length that compression shortens by only a quarter. The same arguments give the same text. */
export function noise(length: number, seed = ''): string {
  return createHash('shake256', { outputLength: length }).update(seed).digest('base64').slice(0, length)
}
