import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { openDatabase } from '#journal/files/database.ts'
import { randomBits } from '#machines/common/random.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { copyJournal, openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

test('searches are exact while attributes wait for their index, and after crashes at those times', async t => {
  const root = temporaryDirectory()
  t.after(root.remove)
  const options = {
    durability: 'normal',
    limits: { backlogSegmentsMax: 8, materializeSliceEntriesMax: 4 },
  } as const
  const [maker, bits, totals] = [new CommitMaker(), randomBits(41), new Map<string, number>()]
  let path = join(root.path, 'first')
  let journal = openForTest(path, options)
  const value = (sql: string) => {
    const db = openDatabase(join(path, 'journal.db'), { readonly: true })
    const found = db.value(sql)
    db.close()
    return found
  }
  const assertFound = (total: number) =>
    assert.deepEqual(
      journal.list({ type: 'order', where: { total }, limit: 1_000 }).map(({ address }) => address),
      [...totals.keys()].filter(address => totals.get(address) === total).sort(),
    )
  let crashes = 0
  for (let round = 0; round < 100; round++) {
    const known = [...totals.keys()].slice(-400).filter(() => bits() % 50 === 0)
    const roots = known.splice(0, 2)
    const applied = [...known, ...Array.from({ length: 20 }, (_, n) => `order/${round}-${n}`)].map(
      address => {
        const attributes = { total: bits() % 50, at: new Date(round) }
        totals.set(address, attributes.total)
        return { address, index: { attributes } }
      },
    )
    for (const address of roots) totals.delete(address)
    await journal.append(maker.make(applied, { removals: { roots, bases: [], isErasure: false } }))
    if (value("SELECT 1 FROM fact WHERE name = 'indexedUpTo'") === 1 && bits() % 5 === 0) {
      const copy = join(root.path, `${crashes++}`)
      copyJournal(path, copy)
      journal.close()
      path = copy
      journal = openForTest(path, options)
    }
    assertFound(round % 50)
  }
  journal.materialize()
  for (let total = 0; total < 50; total++) assertFound(total)
  journal.close()
  assert.equal(value('SELECT count(*) FROM actor_by_attribute'), 2 * totals.size)
  assert.ok(crashes >= 3, `${crashes} crashes`)
})
