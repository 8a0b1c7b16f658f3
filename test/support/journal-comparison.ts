/** Compares a journal with a model: the same contents must give the same answers. */

import assert from 'node:assert/strict'
import { joined } from '#actors/codec/split-bytes.ts'
import type { Address } from '#actors/model/address.ts'
import { positionOf } from '#actors/model/list.ts'
import { familyOf, messageGroupOf, readMemberPosition } from '#actors/model/problem.ts'
import { plainRecord } from '#actors/model/record.ts'
import type { Journal, ListFilter } from '#actors/ports/journal.ts'
import { runToCompletion } from '#journal/index.ts'
import { T0 } from './journal-commits.ts'
import { pendingWorkPages } from './pending-work-pages.ts'

/** For deep comparisons, which do not see into shared lists and states. */
export function plainRead(journal: Journal, address: Address): ReturnType<Journal['read']> {
  const stored = journal.read(address)
  return stored && { ...stored, record: plainRecord(stored.record) }
}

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
  same(one => one.lastRemovals())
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
    same(one => plainRead(one, address))
    same(one => one.stateOf(address)?.seq)
    same(one => new Uint8Array(joined(one.stateOf(address)?.state ?? new Uint8Array())))
    same(one => one.entries(address, 0, 100))
    same(one => one.entries(address, 2, 3))
    same(one => one.events(address, 1, 100))
    for (const seq of [1, 3, 6, 100]) same(one => one.recordAt(address, seq))
  }
}

/** The same for times, problems, states and suggestions. */
export function assertSameSummaries(journal: Journal, model: Journal): void {
  const same = (ask: (journal: Journal) => unknown) => assert.deepStrictEqual(ask(journal), ask(model))
  const filters: ListFilter[] = [
    {},
    { type: 'order', state: 'a' },
    { prefix: 'a ' },
    { type: 'order', prefix: '2', where: { customer: 'ann' } },
    { startedFrom: T0 + 2 },
    { type: 'order', status: 'active', startedUntil: T0 + 3 },
  ]
  for (const filter of filters.map(one => ({ ...one, roots: true }))) {
    for (const upTo of [1, undefined]) same(one => runToCompletion(one.counting(filter, upTo)))
    same(one => one.list({ ...filter, withTimes: true, limit: 100 }))
    for (const order of [filter.type === undefined ? 'newest' : 'oldest', 'longest'] as const) {
      const [first] = model.list({ ...filter, order, limit: 1 })
      for (const after of [undefined, first && positionOf(first, { order })])
        same(one => one.list({ ...filter, order, after, limit: 2 }))
    }
  }
  for (const query of [{ type: 'order' }, { type: 'stock', version: 'v1' }])
    same(one => runToCompletion(one.states(query)))
  for (const [attribute, prefix] of [
    [undefined, ''],
    [undefined, 'c'],
    ['total', '1'],
    ['total', ''],
    ['on', '2026'],
  ])
    for (const type of ['order', 'stock'])
      same(one => one.suggestions({ type, attribute, prefix: prefix!, limit: 2 }))
  // Of members that failed at the same time, any may be the example.
  const problems = (one: Journal, type?: string) =>
    runToCompletion(one.problems(type)).problems.map(({ example, ...group }) => ({
      ...group,
      at: example.lastAt,
    }))
  same(problems)
  same(one => problems(one, 'stock'))
  for (const { id: problem } of problems(model).flatMap(group => [
    group,
    messageGroupOf(group),
    familyOf(group),
  ]))
    for (const after of [undefined, 'order/1'])
      same(one =>
        runToCompletion(one.problemMembers({ problem, after: readMemberPosition(after), limit: 2 })),
      )
}
