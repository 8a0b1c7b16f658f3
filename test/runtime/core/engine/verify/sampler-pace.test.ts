import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { Sampler } from '#runtime/core/engine/verify/sampler.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'
import { order } from '#test/bench/order-machine.ts'
import { CommitMaker, T0 } from '#test/support/journal-commits.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

const SECONDS = 60

/** How many actors a host samples in a minute with one commit per second. */
function taken(hosts: number): number {
  const clock = new VirtualClock(T0)
  const journal = new MemoryJournal()
  let reads = 0
  journal.read = () => {
    reads++
    return undefined
  }
  const limits = limitsWith({ verifyEveryMs: 1_000 })
  const logger = { warn() {}, error() {} }
  const deps = {
    journal,
    bindings: new Bindings([order]),
    clock,
    limits,
    logger,
    verify: {},
    hosts: () => hosts,
  }
  const sampler = new Sampler(deps, { submit() {} })
  const maker = new CommitMaker()
  for (let second = 1; second <= SECONDS; second++) {
    sampler.committed(maker.make([{ address: 'order/1' }]))
    while (clock.ring(T0 + second * 1_000));
  }
  sampler.stop()
  return reads
}

test('the hosts of one process together sample no more actors than a single host may', () => {
  const alone = taken(1)
  const [four, many] = [taken(4), taken(16)]
  assert.ok(alone > SECONDS / 4 && alone <= SECONDS, String(alone))
  assert.ok(four > 0 && 4 * four <= SECONDS, String(four))
  assert.ok(many > 0 && 16 * many <= SECONDS, String(many))
})
