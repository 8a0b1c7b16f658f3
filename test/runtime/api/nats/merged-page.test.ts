/** A page from shares is the page that a merge of all rows gives. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { shardOf } from '#cluster/connection/names.ts'
import { mergedPage } from '#runtime/api/nats/merged-page.ts'
import { runs } from '#test/support/effort.ts'

interface Row {
  readonly value: number
  readonly shard: number
}

const sort = (rows: Row[]) => rows.sort((a, b) => a.value - b.value)
const rowsIn = (shards: readonly number[]): Row[] => shards.map((shard, value) => ({ shard, value }))

/** @param rowsAt the rows that a shard sees at its nth read, from 0 */
async function merge(shards: number, limit: number, rowsAt: (nth: number) => readonly Row[]) {
  const reads: number[] = Array(shards).fill(0)
  const seen: Row[][] = []
  let fetched = 0
  const read = async (shard: number, wanted: number) => {
    assert.ok(Number.isInteger(wanted) && wanted >= 1 && wanted <= limit, `asked for ${wanted}`)
    seen[shard] = rowsAt(reads[shard]!++).filter(row => row.shard === shard)
    const rows = structuredClone(seen[shard].slice(0, wanted))
    fetched += rows.length
    return rows
  }
  const page = await mergedPage({ shards, read, sort }, limit)
  return { page, fetched, rounds: Math.max(...reads), seen: sort(seen.flat()) }
}

/** Long runs of rows are in one shard, and some shards are empty. */
const skewed = fc
  .record({
    shards: fc.integer({ min: 1, max: 20 }),
    limit: fc.integer({ min: 1, max: 150 }),
    spans: fc.array(fc.tuple(fc.nat(19), fc.oneof(fc.nat(3), fc.nat(80))), { maxLength: 20 }),
  })
  .map(({ shards, limit, spans }) => ({
    shards,
    limit,
    rows: rowsIn(spans.flatMap(([shard, length]) => Array(length).fill(shard % shards))),
  }))
const options = { seed: 1, numRuns: runs(5_000) }

test('however the rows are spread, two rounds give the page of the plain merge', () =>
  fc.assert(
    fc.property(skewed, async ({ shards, limit, rows }) => {
      const { page, rounds } = await merge(shards, limit, () => rows)
      assert.deepEqual(page, rows.slice(0, limit))
      assert.ok(rounds <= 2, `${rounds} rounds`)
    }),
    options,
  ))

test('rows that leave between the rounds cause no gap', () =>
  fc.assert(
    fc.property(skewed, fc.nat(60), async ({ shards, limit, rows }, leaving) => {
      const { page, seen } = await merge(shards, limit, nth => rows.slice(nth * leaving))
      assert.deepEqual(page, seen.slice(0, limit))
    }),
    options,
  ))

test('rows that are spread by their hash take one round, and few are fetched in vain', async () => {
  const rows = rowsIn(Array.from({ length: 16_000 }, (_, n) => shardOf(`order/o-${n}`, 16)))
  const { page, fetched, rounds } = await merge(16, 1_000, () => rows)
  assert.deepEqual([page.length, rounds], [1_000, 1])
  assert.ok(fetched < 1_500, `${fetched} rows`)
})
