/** Part of the journal contract: the scan of actors with pending work, and the marks of attempts lost in a crash. */
import assert from 'node:assert/strict'
import { afterEach, beforeEach, describe, it } from 'node:test'
import type { Journal } from '#actors/ports/journal.ts'
import { type Applied, CommitMaker } from '#test/support/journal-commits.ts'
import { pendingWorkAddresses, pendingWorkPages } from '#test/support/pending-work-pages.ts'
import type { JournalKind } from './journal.contract.ts'

export function pendingWorkContract(name: string, kind: JournalKind): void {
  describe(`${name}: pending work`, () => {
    let journal: Journal
    let maker: CommitMaker
    const commit = (applied: readonly Applied[]) => journal.append(maker.make(applied))
    const withWork = (key: string | number, yes = true): Applied => ({
      address: `order/${key}`,
      index: { hasWork: yes },
    })

    beforeEach(() => {
      journal = kind.open()
      maker = new CommitMaker()
    })
    afterEach(() => {
      journal.close()
      kind.dispose()
    })

    for (const settles of [true, false])
      it(`is read in pages by address, as last committed${settles ? ', materialized' : ''}`, async () => {
        await commit(['c', 'a', 'b', 'd'].map(key => withWork(key, key !== 'b')))
        if (settles) journal.materialize()
        const pages = pendingWorkPages(journal, 2).map(page => page.map(({ record }) => record.address))
        assert.deepEqual(pages.flat(), ['order/a', 'order/c', 'order/d'])
        assert.ok(pages.every(page => page.length <= 2))
        await commit([withWork('a', false), withWork('b')])
        assert.deepEqual(pendingWorkAddresses(journal), ['order/b', 'order/c', 'order/d'])
        for (const stored of pendingWorkPages(journal, 2).flat())
          assert.deepEqual(stored, journal.read(stored.record.address))
      })

    it('is found in tables, in unmaterialized commits, and where commits override rows', async () => {
      const numbers = Array.from({ length: 60 }, (_, n) => String(n).padStart(2, '0'))
      await commit(numbers.filter((_, n) => n % 3 !== 0).map(key => withWork(key)))
      journal.materialize()
      await commit(numbers.filter((_, n) => n % 2 === 0).map(key => withWork(key)))
      await commit(numbers.filter((_, n) => n % 5 === 0).map(key => withWork(key, false)))
      const expected = numbers.filter((_, n) => n % 5 !== 0 && (n % 3 !== 0 || n % 2 === 0))
      for (const size of [1, 7, 100]) {
        const found = pendingWorkPages(journal, size).flat()
        assert.deepEqual(
          found.map(({ record }) => record.address),
          expected.map(key => `order/${key}`),
        )
        for (const stored of found) assert.deepEqual(stored, journal.read(stored.record.address))
      }
    })

    it('is scanned during commits and materialization: untouched actors are found once', async () => {
      const numbers = Array.from({ length: 40 }, (_, n) => String(n).padStart(2, '0'))
      await commit(numbers.slice(0, 20).map(key => withWork(key)))
      journal.materialize()
      await commit(numbers.slice(20).map(key => withWork(key)))
      const cursor = journal.pendingWork()
      const found = []
      for (let turn = 0; ; turn++) {
        const page = cursor.next(3)
        if (page.length === 0) break
        found.push(...page)
        for (const stored of page) assert.deepEqual(stored, journal.read(stored.record.address))
        // Touch actors behind the cursor and ahead of it, and add a new actor.
        await commit([withWork('00', false), withWork('39', false), withWork('38'), { address: `x/${turn}` }])
        if (turn % 2 === 0) journal.materialize()
      }
      const addresses = found.map(({ record }) => record.address)
      assert.equal(new Set(addresses).size, addresses.length, 'nobody is found twice')
      for (const key of numbers.slice(0, 38)) assert.ok(addresses.includes(`order/${key}`), key)
      assert.ok(!addresses.includes('order/39'), 'an actor that has no work by then is not found')
    })

    it('keeps the marks of lost attempts until a commit replaces them', async () => {
      const losses = [
        { until: 3, to: 'order/9' },
        { until: 3, to: 'order/a%20b' },
      ]
      await journal.append(maker.make([withWork(1)], { losses }))
      assert.deepEqual(journal.losses(), losses)
      await commit([withWork(2)])
      journal.materialize()
      assert.deepEqual(journal.losses(), losses)
      await journal.append(maker.make([], { losses: [] }))
      assert.deepEqual(journal.losses(), [])
    })
  })
}
