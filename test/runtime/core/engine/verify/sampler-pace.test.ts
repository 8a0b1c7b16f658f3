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

/** Returns the actors that a host samples in that many seconds, if it commits these actors once a second. */
function sampled(hosts: number, addresses = ['order/1'], { seconds = SECONDS, sampleMs = 0 } = {}): string[] {
  const clock = new VirtualClock(T0)
  const journal = new MemoryJournal()
  const reads: string[] = []
  journal.read = address => {
    reads.push(address)
    clock.moveTo(clock.now() + sampleMs)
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
  for (let second = 1; second <= seconds; second++) {
    sampler.committed(maker.make(addresses.map(address => ({ address }))))
    while (clock.ring(T0 + second * 1_000));
  }
  sampler.stop()
  return reads
}

const taken = (hosts: number) => sampled(hosts).length

test('a rare type is sampled as often as a busy one, and a built-in actor never', () => {
  const orders = Array.from({ length: 50 }, (_, n) => `order/${n}`)
  const samples = sampled(1, ['perdure:group/a', ...orders, 'refund/1'])
  const types = samples.map(address => address.split('/')[0])
  assert.deepEqual(types.slice(0, 4), ['order', 'refund', 'order', 'refund'])
  assert.deepEqual(new Set(types), new Set(['order', 'refund']))
  assert.ok(new Set(samples).size > 5, 'the actors of a type take turns too')
})

test('each of five types is sampled twice in twelve minutes, even if the samples are slow', () => {
  const addresses = [...'abcde'].map(type => `${type}/1`)
  const samples = sampled(1, addresses, { seconds: 12 * 60, sampleMs: 900 })
  assert.deepEqual(samples.slice(0, 10), [...addresses, ...addresses])
})

test('the hosts of one process together sample no more actors than a single host may', () => {
  const alone = taken(1)
  const [four, many] = [taken(4), taken(16)]
  assert.ok(alone > SECONDS / 4 && alone <= SECONDS, String(alone))
  assert.ok(four > 0 && 4 * four <= SECONDS, String(four))
  assert.ok(many > 0 && 16 * many <= SECONDS, String(many))
})
