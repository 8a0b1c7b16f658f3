/** Compares a journal with a model: the same contents must give the same answers. */
import assert from 'node:assert/strict'
import type { Address } from '../../actors/model/address.js'
import type { Journal, ListFilter } from '../../actors/ports/journal.js'
import { T0 } from './journal-commits.js'
import { pendingWorkPages } from './pending-work-pages.js'

/** Runs each kind of query on both and compares the results. */
export function assertSameAsModel(journal: Journal, model: Journal, addresses: readonly Address[]): void {
  const same = (ask: (journal: Journal) => unknown) => assert.deepStrictEqual(ask(journal), ask(model))
  same(one => one.position)
  same(one => one.pending())
  same(one => one.deadLetters(undefined, 100))
  same(one => one.deadLetters(one.deadLetters(undefined, 1)[0]?.id, 3))
  same(one => one.countDeadLetters())
  same(one => one.counts())
  for (const kind of ['timer', 'retry'] as const) {
    same(one => one.nextDueAt(kind))
    for (const limit of [1, 2, 100]) same(one => one.due(kind, T0 + 3, limit))
  }
  same(one => one.losses())
  for (const size of [1, 100]) same(one => pendingWorkPages(one, size).flat())
  const queries: ListFilter[] = [
    {},
    { type: 'order' },
    { roots: true },
    { roots: true, type: 'order', state: 'a' },
    { state: 'a' },
    { state: 'a.b', tag: 'x' },
    { retrying: true },
    { type: 'order', where: { customer: 'ann' } },
    { type: 'order', where: { total: { gt: 1, lte: 3 } }, status: 'active' },
    { version: 'v1' },
    { version: 'v2', type: 'order' },
    { status: 'done', idleSince: T0 + 2 },
  ]
  for (const query of queries) {
    same(one => one.count(query))
    same(one => one.list({ ...query, limit: 100 }))
    same(one => one.list({ ...query, after: 'order/1', limit: 2 }))
  }
  for (const address of addresses) {
    same(one => one.read(address))
    same(one => one.stateOf(address)?.seq)
    same(one => new Uint8Array(one.stateOf(address)?.state ?? []))
    same(one => one.entries(address, 0, 100))
    same(one => one.entries(address, 2, 3))
    for (const seq of [1, 3, 6, 100]) same(one => one.recordAt(address, seq))
  }
}
