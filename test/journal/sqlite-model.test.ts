/**
 * Random operations on a SQLite journal, with the in-memory journal as the model. After any commits, materializations,
 * closes, crashes and reopenings, both give the same answers.
 */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import * as fc from 'fast-check'
import { rootOf } from '#actors/model/address.ts'
import type { Attributes } from '#actors/model/attributes.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { commitForm, openJournal, type SqliteJournal, type WriterOptions } from '#journal/index.ts'
import { isSoak } from '#test/support/effort.ts'
import { type Applied, CommitMaker, prune, remove, T0 } from '#test/support/journal-commits.ts'
import { assertSameAsModel, assertSameSummaries } from '#test/support/journal-comparison.ts'
import {
  copyJournal,
  openForTest,
  sharedWriterThread,
  temporaryDirectory,
} from '#test/support/journal-files.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

const ADDRESSES = ['order/1', 'order/2', 'order/2/pay', 'stock/a%20b', 'stock/c', 'z/9']
const LOG = { stream: 'PERDURE_JOURNAL', shard: 3 }
const RUNS = isSoak ? 60 : 6

type Step =
  | {
      readonly kind: 'commit'
      readonly applied: readonly Applied[]
      readonly dead: boolean
      /** The index of the existing dead letter that this commit settles. */
      readonly settles: number | undefined
      readonly pending: boolean
    }
  | { readonly kind: 'settle' | 'compact' | 'close' | 'crash' }
  | { readonly kind: 'prune'; readonly address: string; readonly seq: number }
  | { readonly kind: 'forget'; readonly address: string }

const dueAt = fc.option(fc.integer({ min: T0, max: T0 + 5 }), { nil: undefined })
const applied: fc.Arbitrary<Applied> = fc
  .record({
    address: fc.constantFrom(...ADDRESSES),
    index: fc.record({
      value: fc.constantFrom('a', { a: 'b' }, { a: { b: 'c' }, d: 'e' }, undefined),
      tags: fc.subarray(['x', 'y']),
      timerDueAt: dueAt,
      retryDueAt: dueAt,
      hasWork: fc.boolean(),
      retrying: fc.constantFrom(undefined, true as const),
      attributes: fc.constantFrom<(Attributes | undefined)[]>(
        undefined,
        { customer: 'ann', total: 1.1 },
        { customer: 'ann', total: 3, on: new Date(T0) },
        { total: 2 },
      ),
    }),
    status: fc.constantFrom('active' as const, 'done' as const, 'error' as const),
    message: fc.constantFrom(undefined, 'card 17 declined', 'card 4 declined', 'no route'),
    changesValue: fc.boolean(),
    at: fc.integer({ min: T0, max: T0 + 5 }),
    persistSnapshot: fc.boolean(),
    size: fc.constantFrom(0, 10, 9_000, 9_000, 9_000),
    edit: fc.record({ at: fc.nat(9_000), with: fc.uint8Array({ maxLength: 40 }) }),
  })
  .map(({ status, size, edit, message, changesValue, ...rest }) => {
    // Only roots have attributes.
    if (rootOf(rest.address) !== rest.address) rest.index.attributes = undefined
    const record = { status, state: edited(size, edit) }
    const entry = changesValue ? { value: rest.index.value ?? 'b' } : {}
    const error = { name: 'Error', message: message ?? 'lost' }
    if (status === 'error') return { ...rest, record, entry: { ...entry, error } }
    if (status === 'done' || message === undefined) return { ...rest, record, entry }
    const tasks = [{ input: 1, attempt: 2, state: 'waiting' as const, error }]
    const invocation = { id: 'i', src: 'charge', epoch: 1, startedAt: T0, position: 1, deadlineAt: T0, tasks }
    const token = { actor: rest.address, incarnation: 1, id: 'i', epoch: 1, task: 0, attempt: 1 }
    const outcome = { status: 'error' as const, error, retry: true }
    return {
      ...rest,
      index: { ...rest.index, hasWork: true },
      record: { ...record, invocations: [invocation] },
      entry: {
        ...entry,
        command: { kind: 'result' as const, commandId: 'r', target: rest.address, token, outcome },
      },
    }
  })

/** Bytes that are the same for a given size except for one edit, so that a commit can store them as a patch. */
function edited(size: number, edit: { readonly at: number; readonly with: Uint8Array }): Uint8Array {
  const same = Buffer.alloc(size, Array.from({ length: 500 }, (_, part) => `part ${part * size} `).join(''))
  return new Uint8Array(Buffer.concat([same.subarray(0, edit.at), edit.with, same.subarray(edit.at)]))
}

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constant('commit' as const),
      applied: fc.array(applied, { maxLength: 6 }),
      dead: fc.boolean(),
      settles: fc.option(fc.nat(5), { nil: undefined }),
      pending: fc.boolean(),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constantFrom('settle' as const, 'compact' as const, 'close' as const, 'crash' as const),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant('prune' as const),
      address: fc.constantFrom(...ADDRESSES),
      seq: fc.integer({ min: 1, max: 5 }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant('forget' as const), address: fc.constantFrom(...ADDRESSES) }),
  },
)

describe('a SQLite journal and the model in memory', () => {
  for (const hasThread of [false, true])
    it(`agree after random operations, written by ${hasThread ? 'another' : 'this'} thread`, async () => {
      const writer = hasThread ? { sharedThread: sharedWriterThread() } : {}
      await fc.assert(
        fc.property(
          fc.array(step, { minLength: 1, maxLength: 25 }),
          fc.integer({ min: 1, max: 4 }),
          fc.boolean(),
          async (steps, backlogSegmentsMax, isCopy) => {
            const directory = temporaryDirectory()
            try {
              const limits = { backlogSegmentsMax, materializeSliceEntriesMax: 2, walBytesMax: 100_000 }
              // Copying files while a thread writes does not simulate a crash. Other tests kill such a writer.
              const lived = hasThread ? steps.filter(step => step.kind !== 'crash') : steps
              await live(directory.path, lived, { ...writer, limits }, isCopy)
            } finally {
              directory.remove()
            }
          },
        ),
        { numRuns: RUNS },
      )
    })
})

/** @param isCopy whether the journal is a copy of a cluster's log: it gets packed commits, with large states as patches */
async function live(
  path: string,
  steps: readonly Step[],
  options: Partial<WriterOptions>,
  isCopy: boolean,
): Promise<void> {
  const writer = commitForm.writer()
  const model = new MemoryJournal()
  const maker = new CommitMaker()
  let home = join(path, '0')
  let journal = openForTest(home, options)
  for (const [index, step] of steps.entries()) {
    switch (step.kind) {
      case 'commit': {
        const commit = commitOf(maker, step, model)
        const bytes = isCopy ? writer.pack(commit, address => model.stateOf(address)) : undefined
        const logged = bytes && commitForm.unpack(bytes)
        await model.append(commit)
        await journal.append(logged?.whole(address => journal.stateOf(address), LOG) ?? commit)
        break
      }
      case 'prune':
        for (const one of [journal, model]) await prune(one, step.address, step.seq)
        break
      case 'forget':
        for (const one of [journal, model]) await remove(one, { roots: [rootOf(step.address)] })
        maker.forget(rootOf(step.address))
        break
      case 'compact':
        await journal.compact()
        break
      case 'settle':
        journal.materialize()
        break
      case 'close':
        journal.close()
        journal = openForTest(home, options)
        break
      case 'crash': {
        const next = join(path, String(index + 1))
        copyJournal(home, next)
        journal.close()
        home = next
        journal = openForTest(home, options)
      }
    }
    assertSameAsModel(journal, model, ADDRESSES)
    assertSameSummaries(journal, model)
    if (index % 5 === 0) assertReaderAlike(home, model)
  }
  assert.equal(journal.verifyChain(), model.position)
  journal.close()
}

function commitOf(maker: CommitMaker, step: Extract<Step, { kind: 'commit' }>, model: Journal) {
  const letter = model.deadLetters(undefined, 100)[step.settles ?? -1]
  const command = { kind: 'timer' as const, commandId: 't', target: 'order/1', timer: maker.position }
  // The engine never lets time run backwards within an actor, and the list of the longest waits relies on that.
  const latest = new Map<string, number>()
  const applied = step.applied.map(one => {
    const at = Math.max(one.at ?? T0, latest.get(one.address) ?? model.read(one.address)?.record.at ?? T0)
    latest.set(one.address, at)
    return { ...one, at }
  })
  return maker.make(applied, {
    pending: step.pending ? [command] : [],
    letters: step.dead
      ? [{ position: maker.position + 1, at: T0, command, error: { name: 'E', message: 'm' } }]
      : [],
    resolvedLetters: letter === undefined ? [] : [{ id: letter.id, how: 'dropped', reason: 'r' }],
  })
}

function assertReaderAlike(path: string, model: Journal): void {
  const reader: SqliteJournal = openJournal({ path, readOnly: true })
  assertSameAsModel(reader, model, ADDRESSES)
  assertSameSummaries(reader, model)
  reader.close()
}
