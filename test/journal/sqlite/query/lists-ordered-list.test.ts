/** Lists in the order of an attribute, page by page, against a plain sort. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Where } from '#actors/model/attributes.js'
import { AttributeOrder, positionOf } from '#actors/model/list.js'
import type { ListedActor } from '#actors/ports/journal.js'
import { runToCompletion } from '#journal/common/query.js'
import { orderedPage } from '#journal/sqlite/query/lists.js'
import { CommitMaker } from '#test/support/journal-commits.js'
import { openForTest } from '#test/support/journal-files.js'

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
