/** A lease must be fresh by both clocks, counted from before the write that renewed it, and does not survive a loss. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { type Instant, instant, LeaseCell } from '#cluster/members/lease-cell.ts'

const TERM_MS = 3_000
const at = (steadyMs: number, wallMs = steadyMs): Instant => ({
  steadyNs: BigInt(steadyMs) * 1_000_000n,
  wallMs: 1_700_000_000_000 + wallMs,
})

test('a lease that was never renewed is not fresh', () => {
  assert.equal(new LeaseCell().isFresh(TERM_MS, 0), false)
})

test('a lease expires when either clock reaches the end of its term', () => {
  const cell = new LeaseCell()
  cell.renewed(at(1_000))
  assert.equal(cell.isFresh(TERM_MS, 0, at(3_999)), true)
  assert.equal(cell.isFresh(TERM_MS, 0, at(4_000)), false)
  // The machine slept: its steady clock stood still.
  assert.equal(cell.isFresh(TERM_MS, 0, at(1_010, 60_000)), false)
  // The wall clock was set back: the steady clock still advances.
  assert.equal(cell.isFresh(TERM_MS, 0, at(3_999, -60_000)), true)
  assert.equal(cell.isFresh(TERM_MS, 0, at(4_000, -60_000)), false)
})

test('after a loss a lease is fresh only once renewed, and for callers that know of the loss', () => {
  const cell = new LeaseCell()
  cell.renewed(at(1_000))
  cell.lost()
  assert.equal(cell.isFresh(TERM_MS, 0, at(1_001)), false)
  assert.equal(cell.isFresh(TERM_MS, 1, at(1_001)), false)
  cell.renewed(at(1_100))
  assert.equal(cell.isFresh(TERM_MS, 0, at(1_200)), false)
  assert.equal(cell.isFresh(TERM_MS, cell.losses, at(1_200)), true)
})

test('both threads see the same cell, and read the same steady clock', async () => {
  const cell = new LeaseCell()
  const source = new URL('../../../cluster/members/lease-cell.ts', import.meta.url).href
  const before = instant()
  const worker = new Worker(
    `import('${source}').then(({ LeaseCell, instant }) =>
      new LeaseCell(require('node:worker_threads').workerData).renewed(instant()))`,
    { eval: true, workerData: cell.buffer },
  )
  await new Promise(resolve => worker.once('exit', resolve))
  assert.equal(cell.isFresh(TERM_MS, 0, before), true)
  const later = { ...before, steadyNs: before.steadyNs + BigInt(TERM_MS) * 1_000_000n }
  assert.equal(cell.isFresh(TERM_MS, 0, later), true, 'it was renewed after the moment taken before')
  assert.equal(cell.isFresh(TERM_MS, 0, { ...instant(), steadyNs: later.steadyNs + 60_000_000_000n }), false)
})
