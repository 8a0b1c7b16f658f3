/** Lists in the order of an attribute, page by page, against a plain sort. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import type { Where } from '#actors/model/attributes.ts'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { AttributeOrder, orderOf, positionOf } from '#actors/model/list.ts'
import type { ListedActor, ListQuery } from '#actors/ports/journal.ts'
import { runToCompletion } from '#journal/common/query.ts'
import { Connection } from '#journal/files/database.ts'
import { orderedPage } from '#journal/sqlite/query/lists.ts'
import { CommitMaker, T0 } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

test('pages have each match once and in order, with ties and unmaterialized commits', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-ordered-'))
  const journal = openForTest(path)
  t.after(() => {
    journal.close()
    rmSync(path, { recursive: true })
  })
  const maker = new CommitMaker()
  const attributesOf = (n: number) => ({ total: (n % 97) / 10, name: `n${n % 7}`, isBig: n % 2 === 0, n })
  const actors = new Map<string, ReturnType<typeof attributesOf>>()
  for (const count of [400, 20]) {
    journal.materialize()
    const some = Array.from(
      { length: count },
      (_, n) => [`order/${(n * 37) % 400}`, attributesOf(n + count)] as const,
    )
    await journal.append(
      maker.make(some.map(([address, attributes]) => ({ address, index: { attributes } }))),
    )
    for (const [address, attributes] of some) actors.set(address, attributes)
  }
  const filters: [Where, (one: ReturnType<typeof attributesOf>) => boolean][] = [
    [{}, () => true],
    [{ total: { gt: 2.1, lte: 4.3 } }, ({ total }) => total > 2.1 && total <= 4.3],
    [{ n: { in: [25, 500, 799] } }, ({ n }) => [25, 500, 799].includes(n)],
  ]
  for (const orderBy of ['total', '-total', '-name', 'isBig'])
    for (const [where, fits] of filters) {
      const [name, sign] = [orderBy.replace('-', '') as 'total', orderBy.startsWith('-') ? -1 : 1]
      const expected = [...actors]
        .filter(([, one]) => fits(one))
        .sort(([a, one], [b, other]) =>
          one[name] === other[name] ? (a < b ? -1 : 1) : one[name] < other[name] ? -sign : sign,
        )
      const query = { type: 'order', orderBy, where, limit: 45 }
      const found: string[] = []
      for (let page = journal.list(query); page.length > 0;) {
        found.push(...page.map(({ address }) => address))
        page = journal.list({ ...query, after: positionOf(page.at(-1)!, { orderBy }) })
      }
      assert.deepEqual(
        found,
        expected.map(([address]) => address),
        `${orderBy} ${JSON.stringify(where)}`,
      )
    }
})

/** Makes a page from 10,000 actors of which every `nth` matches, and counts the actors that each way has read. */
function countReads(nth: number) {
  const rows = Array.from({ length: 10_000 }, (_, value) => ({ address: `order/${value}`, value }))
  const matches = new Map<string, ListedActor>()
  for (const { address, value } of rows)
    if (value % nth === 0) matches.set(address, { address, attributes: { value } } as unknown as ListedActor)
  const reads = { byIndex: 0, byFilter: 0 }
  const paging = orderedPage(new AttributeOrder('value'), 100, {
    indexed: [rows],
    inMemory: [],
    matching(address) {
      reads.byIndex++
      return matches.get(address)
    },
    *eachMatching(take) {
      for (const actor of matches.values()) {
        take(actor)
        if (++reads.byFilter % 48 === 0) yield
      }
    },
  })
  assert.equal(runToCompletion(paging).length, Math.min(100, matches.size))
  return reads
}

test('a page needs only the index if a third of the actors match, and little of the index if few do', () => {
  assert.equal(countReads(3).byFilter, 0)
  assert.ok(countReads(1_000).byIndex < 1_000)
})

/**
 * Makes tickets with three priorities and scattered keys. A tenth of them end after a while, some without leaving
 * their state. Returns what a plain sort needs.
 */
async function helpDesk(t: TestContext, size: number) {
  const { path, remove } = temporaryDirectory()
  const journal = openForTest(path)
  t.after(() => {
    journal.close()
    remove()
  })
  const tickets = Array.from({ length: size }, (_, n) => ({
    address: `ticket/t-${(n * 7_919) % size}`,
    attributes: { priority: n % 3, isOpen: n % 10 !== 0, queue: n < 20 ? 'new' : 'main', stars: 4.5 },
    startedAt: T0 + Math.floor(n / 2),
    enteredAt: T0 + Math.floor(n / 2) + (n % 20 === 0 ? 15 + (n % 7) : 0),
  }))
  await journal.raiseFormat(CURRENT_FORMAT)
  const maker = new CommitMaker()
  const starts = tickets.map(({ address, attributes, startedAt }) => ({
    address,
    at: startedAt,
    index: { attributes },
  }))
  await journal.append(maker.make(starts))
  const ends = tickets
    .filter(({ attributes }) => !attributes.isOpen)
    .map(({ address, attributes, startedAt, enteredAt }) => ({
      address,
      index: { attributes },
      record: { status: 'stopped' as const },
      ...(enteredAt > startedAt ? { at: enteredAt, entry: { value: 'idle' } } : { at: startedAt + 500 }),
    }))
  await journal.append(maker.make(ends))
  journal.materialize()
  const list = (query: Partial<ListQuery>) =>
    journal.list({ type: 'ticket', roots: true, limit: 20, ...query })
  return { tickets, list }
}

test('pages by a common value, and of the longest with ended actors among them, are those of a plain sort', async t => {
  const { tickets, list } = await helpDesk(t, 1_900)
  const orderings = [
    { order: 'longest' as const },
    ...['priority', '-priority', '-isOpen', 'queue', 'stars'].map(orderBy => ({ orderBy })),
  ]
  for (const ordering of orderings)
    for (const prefix of ['t', 't-1']) {
      const found: string[] = []
      const query = { ...ordering, prefix, limit: 170 }
      for (
        let page = list(query);
        page.length > 0;
        page = list({ ...query, after: positionOf(page.at(-1)!, ordering) })
      )
        found.push(...page.map(({ address }) => address))
      const matching = tickets.filter(({ address }) => address.startsWith(`ticket/${prefix}`))
      const sorted = orderOf(ordering)!.page(matching, tickets.length)
      assert.deepEqual(
        found,
        sorted.map(({ address }) => address),
        JSON.stringify(query),
      )
    }
})

test('such a page reads at most twice the rows from ten times the actors', async t => {
  const [small, large] = [await helpDesk(t, 1_000), await helpDesk(t, 10_000)]
  const reads = [
    t.mock.method(Connection.prototype, 'all').mock,
    t.mock.method(Connection.prototype, 'get').mock,
    t.mock.method(Connection.prototype, 'values').mock,
  ]
  function rowsRead(desk: typeof small, query: Partial<ListQuery>): number {
    for (const read of reads) read.resetCalls()
    assert.equal(desk.list(query).length, 20)
    return reads.flatMap(({ calls }) => calls.flatMap(({ result }) => result)).length
  }
  const queries: Partial<ListQuery>[] = [
    { order: 'longest' },
    { order: 'longest', state: 'idle' },
    { orderBy: '-priority' },
    { orderBy: 'priority', after: 'ticket/t-5,1' },
    { orderBy: 'priority', after: 'ticket/t-9999,0' },
    { orderBy: 'queue' },
    { orderBy: 'isOpen', after: 'ticket/t-5,true' },
    { order: 'longest', after: `ticket/t-0,${T0 + 400}` },
    { order: 'newest', where: { queue: 'new' } },
  ]
  for (const query of queries) {
    const [few, many] = [rowsRead(small, query), rowsRead(large, query)]
    // Among few actors, one slice of the index has all rows of a value. Among many, a slice of addresses is read too.
    assert.ok(many <= 2 * few, `${JSON.stringify(query)}: ${few} and ${many} rows`)
  }
})

test('a later page of the longest reads no ended actor before its position', async t => {
  const { list } = await helpDesk(t, 10_000)
  const { mock } = t.mock.method(Connection.prototype, 'all')
  assert.equal(list({ order: 'longest', status: 'stopped', after: `ticket/t-0,${T0 + 4_500}` }).length, 20)
  assert.ok(mock.calls.flatMap(({ result }) => result).length < 200)
})

test('a held journal sorts booleans as 2.0 does, and its index tells them from numbers once the hold ends', async t => {
  const { path, remove } = temporaryDirectory()
  const journal = openForTest(path)
  t.after(() => {
    journal.close()
    remove()
  })
  // So many new actors are indexed in a sorted pass, and are too many to be sorted without the index.
  const values = Array.from({ length: 600 }, (_, n) => [true, 1, false, 0][n % 4]!)
  const maker = new CommitMaker()
  await journal.append(
    maker.make(values.map((flag, n) => ({ address: `order/${1_000 + n}`, index: { attributes: { flag } } }))),
  )
  journal.materialize()
  const first = (after?: string) =>
    journal
      .list({ type: 'order', orderBy: '-flag', after, limit: 3 })
      .map(({ attributes }) => attributes!.flag)
  const counts = () => [true, 1].map(flag => journal.count({ type: 'order', where: { flag } }))
  assert.deepEqual(
    [first(), counts()],
    [
      [true, 1, true],
      [150, 150],
    ],
  )

  await journal.raiseFormat(CURRENT_FORMAT)
  assert.deepEqual(
    [first(), first('order/1592,true'), counts()],
    [
      [true, true, true],
      [true, 1, 1],
      [150, 150],
    ],
  )
  assert.deepEqual(journal.suggestions({ type: 'order', attribute: 'flag', prefix: 't', limit: 5 }).values, [
    true,
  ])
  const groups = runToCompletion(journal.countingBy({ type: 'order', roots: true }, 'attributes.flag', 9))
  assert.deepEqual(
    groups,
    [false, 0, 1, true].map(value => ({ value, count: 150 })),
  )
})
