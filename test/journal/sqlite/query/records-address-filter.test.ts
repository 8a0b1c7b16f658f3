/** The address filter never reports a stored actor as absent, and rules out most absent ones without a query. */
import assert from 'node:assert/strict'
import { afterEach, beforeEach, describe, it } from 'node:test'
import * as fc from 'fast-check'
import { openJournal, type SqliteJournal } from '#journal/index.ts'
import { ADDRESS_FILTER_BYTES_MAX, AddressFilter } from '#journal/sqlite/query/records.ts'
import { runs } from '#test/support/effort.ts'
import { CommitMaker, remove as removeFrom } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

const BYTES_MAX = ADDRESS_FILTER_BYTES_MAX
const ROWS = 5_000

/** A fake actor table: its rows, and the addresses that are not materialized yet. */
class Actors {
  rows: string[] = []
  unmaterialized = new Set<string>()
  /** The size of each page that was read, in order. */
  readonly read: number[] = []

  addresses(after: string, limit: number): string[] {
    let [first, end] = [0, this.rows.length]
    while (first < end) {
      const middle = (first + end) >> 1
      if (this.rows[middle]! > after) end = middle
      else first = middle + 1
    }
    const page = this.rows.slice(first, first + limit)
    this.read.push(page.length)
    return page
  }

  addressesMax(): number {
    return this.rows.length
  }

  materialize(): void {
    this.rows = [...new Set([...this.rows, ...this.unmaterialized])].sort()
    this.unmaterialized.clear()
  }

  filter(bytesMax = BYTES_MAX): AddressFilter {
    return new AddressFilter(this, () => [...this.unmaterialized].map(address => ({ address })), bytesMax)
  }
}

const order = (n: number) => `order/o-${n}`
const orders = (count: number) => Array.from({ length: count }, (_, n) => order(n))

/** Reports misses until the filter reads no more rows. */
function fill(filter: AddressFilter, { read }: Actors): void {
  for (let before = -1; before < read.length;) {
    before = read.length
    filter.missed()
  }
}

function shareOfMisses(filter: AddressFilter): number {
  const absent = Array.from({ length: 20_000 }, (_, n) => `order/absent-${n}`)
  return absent.filter(address => !filter.isAbsent(address)).length / absent.length
}

describe('an address filter', () => {
  it('rules out nothing until it has read all rows, one page for each miss', () => {
    const actors = new Actors()
    actors.rows = orders(ROWS).sort()
    const filter = actors.filter()
    assert.deepEqual([filter.isAbsent('order/none'), actors.read], [false, []])
    filter.missed()
    assert.equal(filter.isAbsent('order/none'), false)
    fill(filter, actors)
    assert.ok(actors.read.length > 10 && Math.max(...actors.read) < ROWS / 10)
    assert.equal(
      actors.read.reduce((sum, rows) => sum + rows),
      ROWS,
    )
    assert.deepEqual(
      actors.rows.filter(address => filter.isAbsent(address)),
      [],
    )
    assert.ok(shareOfMisses(filter) < 0.01, `${shareOfMisses(filter)}`)
  })

  it('is rebuilt as actors are added, and includes those not yet materialized', () => {
    const actors = new Actors()
    const filter = actors.filter()
    fill(filter, actors)
    for (let n = 0; n < 6 * ROWS; n++) {
      actors.unmaterialized.add(order(n))
      filter.add(order(n))
      if (n === ROWS) actors.materialize()
      if (!filter.isAbsent(order(n + 1))) filter.missed()
    }
    const { length } = actors.read
    assert.ok(length > ROWS / 128, `${length}`)
    actors.materialize()
    assert.deepEqual(
      actors.rows.filter(address => filter.isAbsent(address)),
      [],
    )
    fill(filter, actors)
    assert.ok(shareOfMisses(filter) < 0.05, `${shareOfMisses(filter)}`)
  })

  it('stays within its size limit, at the cost of more false positives', () => {
    const actors = new Actors()
    actors.rows = orders(6 * ROWS).sort()
    const filter = actors.filter(4 * 1024)
    fill(filter, actors)
    assert.ok(shareOfMisses(filter) > 0.5)
    assert.equal(
      actors.rows.some(address => filter.isAbsent(address)),
      false,
    )
    const { length } = actors.read
    fill(filter, actors)
    assert.equal(actors.read.length, length)
  })

  it('is disabled without throwing when rows cannot be read', () => {
    const actors = new Actors()
    actors.rows = orders(ROWS).sort()
    const filter = actors.filter()
    filter.missed()
    let tries = 0
    actors.addresses = () => {
      tries++
      throw new Error('the database disk image is malformed')
    }
    for (let n = 0; n < ROWS; n++) {
      filter.missed()
      filter.add('order/new')
      assert.equal(filter.isAbsent(order(n)), false)
    }
    assert.equal(tries, 1)
  })

  it('has no false negatives under random adds, materializations, removals and lookups', async () => {
    type Step = ['born' | 'ask', number] | ['settle'] | ['forget', number]
    const n = fc.nat(400)
    const step: fc.Arbitrary<Step> = fc.oneof(
      { weight: 8, arbitrary: fc.tuple(fc.constant('born' as const), n) },
      { weight: 8, arbitrary: fc.tuple(fc.constant('ask' as const), n) },
      { weight: 1, arbitrary: fc.tuple(fc.constant('settle' as const)) },
      { weight: 1, arbitrary: fc.tuple(fc.constant('forget' as const), n) },
    )
    await fc.assert(
      fc.property(fc.nat(400), fc.array(step, { maxLength: 200 }), (first, steps) => {
        const actors = new Actors()
        actors.rows = orders(first).sort()
        const filter = actors.filter()
        for (const [kind, n = 0] of steps) {
          const address = order(n)
          if (kind === 'settle') actors.materialize()
          else if (kind === 'forget') actors.rows = actors.rows.filter(row => row !== address)
          else if (kind === 'born') {
            actors.unmaterialized.add(address)
            filter.add(address)
          } else if (!actors.rows.includes(address) && !filter.isAbsent(address)) filter.missed()
          for (const one of [...actors.rows, ...actors.unmaterialized])
            assert.equal(filter.isAbsent(one), false, one)
        }
      }),
      { numRuns: runs(600) },
    )
  })
})

describe('a journal that is asked for absent actors', () => {
  let path = ''
  let remove = () => {}
  let maker: CommitMaker
  let journal: SqliteJournal

  beforeEach(() => {
    ;({ path, remove } = temporaryDirectory())
    maker = new CommitMaker()
    journal = openForTest(path)
  })
  afterEach(() => {
    journal.close()
    remove()
  })

  const isBorn = (n: number) => journal.read(order(n)) !== undefined
  const commit = (first: number, count: number) =>
    journal.append(maker.make(Array.from({ length: count }, (_, at) => ({ address: order(first + at) }))))
  const assertBorn = (first: number, count: number) => {
    for (let n = 0; n < first + count + 10; n++)
      assert.equal(isBorn(n), n >= first && n < first + count, order(n))
  }

  it('finds all actors from before it was opened, materialized or not, and all later ones', async () => {
    await commit(0, 300)
    journal.materialize()
    await commit(300, 300)
    journal.close()
    journal = openForTest(path)
    assertBorn(0, 600)
    for (let round = 0; round < 10; round++) {
      await commit(600 + round * 100, 100)
      assertBorn(0, 700 + round * 100)
      if (round % 3 === 0) journal.materialize()
    }
  })

  it('does not find a removed actor until it is created again', async () => {
    await commit(0, 200)
    assert.equal(isBorn(500), false)
    await removeFrom(journal, { roots: [order(7)] })
    assert.deepEqual([isBorn(6), isBorn(7), isBorn(8)], [true, false, true])
    maker = new CommitMaker(journal.position)
    await commit(7, 1)
    journal.materialize()
    assert.ok(isBorn(7))
  })

  it('finds, as a reader, the actors that a concurrent writer adds', async () => {
    await commit(0, 10)
    const reader = openJournal({ path, readOnly: true })
    for (let n = 0; n < 50; n++) assert.equal(reader.read(order(n)) !== undefined, n < 10)
    await commit(10, 40)
    journal.materialize()
    for (let n = 0; n < 50; n++) assert.ok(reader.read(order(n)) !== undefined, order(n))
    reader.close()
  })
})
