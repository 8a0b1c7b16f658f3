/**
 * Fills a journal with orders without running them. One order is run and recorded; the rest are copies of its entries
 * and record under other ids, written directly to the journal without syncs. Nine in ten have ended; the tenth waits
 * for its customer, with a distant timer.
 *
 * Each copy has its own attributes, so that their indexes are as scattered as that of the ids. As in a real journal,
 * only the orders of one commit share their times.
 */
import { rmSync } from 'node:fs'
import { decode, encode } from '#actors/codec/codec.ts'
import type { Commit, JournalEntry, RecordChange } from '#actors/model/commit.ts'
import { behavior, type Definition } from '#actors/model/definition.ts'
import { openJournal } from '#journal/index.ts'
import { thisProcess } from '#runtime/compose.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import { tap } from './floor.ts'
import { attributesOf, type BenchOrder, order, orderOf } from './order-machine.ts'

export const ORDERS_A_COMMIT = 128
const STEPS_TOLD = 10
/** One in this many orders is still active. */
export const WAITING_EVERY = 10

/** The number of the last waiting order at or before `n`. */
export function waitingBefore(n: number): number {
  return n - (n % WAITING_EVERY)
}

/** Adds the orders of numbers `from` to `to` − 1. */
export async function fill(path: string, from: number, to: number, told: (share: string) => void) {
  const recorded = await recordOrder(`${path}-recorded`)
  const journal = openJournal({
    path,
    holder: { ...thisProcess(), since: Date.now() },
    durability: 'normal',
  })
  try {
    let position = journal.position
    let nextTold = from + 1
    for (let first = from; first < to; first += ORDERS_A_COMMIT) {
      if (first >= nextTold) {
        told(`${first} orders`)
        nextTold += Math.ceil((to - from) / STEPS_TOLD)
      }
      const count = Math.min(to - first, ORDERS_A_COMMIT)
      const commit = commitOf(
        recorded,
        position,
        Array.from({ length: count }, (_, n) => first + n),
      )
      position += commit.entries.length
      await journal.append(commit)
    }
    markIndexed(journal, order)
    journal.materialize()
    return journal.bytes()
  } finally {
    journal.close()
  }
}

/** For commits that contain their attributes. Without the mark, a runtime would compute them all again while it is measured. */
export function markIndexed(journal: ReturnType<typeof openJournal>, definition: Definition): void {
  const { fingerprint: by } = definition[behavior].attributes!
  const { type, version } = definition
  journal.indexAttributes({ type, version, from: undefined, entered: { by, to: undefined }, actors: [] })
}

/** The recording of one order: up to its wait, and up to its end. */
export interface Recorded {
  readonly orderId: string
  readonly waiting: ActorInstance
  readonly ended: ActorInstance
}

interface ActorInstance {
  readonly entries: readonly JournalEntry[]
  readonly last: RecordChange
}

/** Runs and records one order in a directory, which is removed afterwards. */
export async function recordOrder(path: string): Promise<Recorded> {
  const runtime = await createRuntime({ actors: [order], path, control: false })
  const seen = tap((runtime as EmbeddedRuntime).shard.journal)
  seen.open()
  const input = orderOf(0)
  try {
    const actor = runtime.actor(order, input.orderId)
    await actor.start(input)
    await actor.waitFor(snapshot => snapshot.value === 'underway')
    const waiting = lifeIn(seen.commits)
    await actor.ask({ type: 'DELIVERED' })
    return { orderId: input.orderId, waiting, ended: lifeIn(seen.commits) }
  } finally {
    await runtime.stop()
    rmSync(path, { recursive: true, force: true })
  }
}

function lifeIn(commits: readonly Commit[]): ActorInstance {
  const last = commits.at(-1)?.records[0]
  if (last === undefined) throw new Error('the order that is to be recorded left no record')
  return { entries: commits.flatMap(commit => commit.entries), last }
}

/** One commit with the orders of the given numbers, starting after `position`. */
export function commitOf(recorded: Recorded, position: number, numbers: readonly number[]): Commit {
  const entries: JournalEntry[] = []
  const records: RecordChange[] = []
  for (const n of numbers) {
    const instance = n % WAITING_EVERY === 0 ? recorded.waiting : recorded.ended
    const rename = renaming(recorded.orderId, orderOf(n).orderId)
    const incarnation = position + entries.length + 1
    const laterMs = Math.floor(n / ORDERS_A_COMMIT)
    for (const entry of instance.entries)
      entries.push({ ...rename(entry), at: entry.at + laterMs, position: position + entries.length + 1 })
    const { record, index, ...rest } = rename(instance.last)
    const attributes = attributesOf(orderOf(n))
    records.push({
      ...rest,
      index: { ...index, attributes },
      record: {
        ...record,
        at: record.at + laterMs,
        state: withOrder(record.state as Uint8Array, orderOf(n)),
        attributes,
        incarnation,
        position: position + entries.length,
      },
    })
  }
  const at = Date.now()
  const none = { pending: [], published: [], letters: [], resolvedLetters: [] }
  return { first: position + 1, at, entries, records, ...none }
}

/** If the states did not give the indexed attributes, a runtime would index all orders again while it is measured. */
function withOrder(state: Uint8Array, own: BenchOrder): Uint8Array {
  const [value, context, ...rest] = decode(state) as [unknown, object, ...unknown[]]
  return encode([value, { ...context, ...own }, ...rest])
}

/** Copies values with one id in place of another of the same length, in encoded ones too. */
function renaming(from: string, to: string): <T>(value: T) => T {
  const bytes = Buffer.from(to)
  const copy = (value: unknown): unknown => {
    if (typeof value === 'string') return value.includes(from) ? value.replaceAll(from, to) : value
    if (typeof value !== 'object' || value === null) return value
    if (value instanceof Uint8Array) return renamedBytes(value)
    if (Array.isArray(value)) return value.map(copy)
    const copied: Record<string, unknown> = {}
    for (const name in value) copied[name] = copy((value as Record<string, unknown>)[name])
    return copied
  }
  const renamedBytes = (encoded: Uint8Array): Buffer => {
    const copied = Buffer.from(encoded)
    for (let at = copied.indexOf(from); at >= 0; at = copied.indexOf(from, at + 1)) copied.set(bytes, at)
    return copied
  }
  return value => copy(value) as typeof value
}
