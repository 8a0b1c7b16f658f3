/** Rendezvous hashing: balanced, stable, and the same on every member. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { assign, type Candidate, successorOf } from '#cluster/members/assignment.ts'

const SHARDS = 256
const idArb = fc.string({ minLength: 1, maxLength: 40 })
const idsArb = (minLength: number): fc.Arbitrary<string[]> =>
  fc.uniqueArray(idArb, { minLength, maxLength: 9 })
const named = (ids: readonly string[]): Candidate[] => ids.map(id => ({ id }))

test('each shard has an owner and a different standby, if there are enough members', async () => {
  await fc.assert(
    fc.property(idsArb(0), ids => {
      for (const { owner, standby } of assign(named(ids), 64)) {
        assert.equal(owner !== undefined, ids.length >= 1)
        assert.equal(standby !== undefined, ids.length >= 2)
        assert.ok(owner === undefined || ids.includes(owner))
        assert.ok(standby === undefined || (ids.includes(standby) && standby !== owner))
      }
    }),
  )
})

test('the order of the members does not matter', async () => {
  await fc.assert(
    fc.property(
      idsArb(1).chain(ids => fc.tuple(fc.constant(ids), fc.shuffledSubarray(ids, { minLength: ids.length }))),
      ([ids, shuffled]) => assert.deepEqual(assign(named(shuffled), 64), assign(named(ids), 64)),
    ),
  )
})

test("each member's shard count is within six standard deviations of its weighted share", async () => {
  const weightArb = fc.constantFrom(1, 1, 2, 3)
  await fc.assert(
    fc.property(
      idsArb(1).chain(ids =>
        fc.tuple(fc.constant(ids), fc.array(weightArb, { minLength: ids.length, maxLength: ids.length })),
      ),
      ([ids, weights]) => {
        const seats = assign(
          ids.map((id, index) => ({ id, weight: weights[index] ?? 1 })),
          SHARDS,
        )
        const total = weights.reduce((sum, weight) => sum + weight, 0)
        for (const [index, id] of ids.entries()) {
          const part = (weights[index] ?? 1) / total
          const bound = 6 * Math.sqrt(SHARDS * part * (1 - part))
          const owned = seats.filter(shardAssignment => shardAssignment.owner === id).length
          assert.ok(Math.abs(owned - SHARDS * part) <= bound, `${id}: ${owned} of ${SHARDS}, part ${part}`)
        }
      },
    ),
  )
})

test('a member with weight 0 gets no shards', () => {
  const seats = assign([{ id: 'a' }, { id: 'b', weight: 0 }], 64)
  assert.ok(
    seats.every(shardAssignment => shardAssignment.owner === 'a' && shardAssignment.standby === undefined),
  )
})

test('members are within one shard of each other', async () => {
  await fc.assert(
    fc.property(idsArb(1), fc.integer({ min: 1, max: 40 }), (ids, shards) => {
      const assignments = assign(named(ids), shards)
      const counts = ids.map(id => assignments.filter(({ owner }) => owner === id).length)
      assert.ok(Math.max(...counts) - Math.min(...counts) <= 1, String(counts))
    }),
  )
})

test('the standby succeeds an owner that fails, and stays assigned to the shard', async () => {
  await fc.assert(
    fc.property(idsArb(2), ids => {
      const before = assign(named(ids), 16)
      for (const [shard, after] of assign(named(ids.slice(1)), 16).entries()) {
        const { owner, standby } = after
        const successor = successorOf(after, undefined)
        if (before[shard]?.owner === ids[0]) assert.equal(successor, before[shard]?.standby)
        assert.ok(successor === owner || successor === standby)
      }
    }),
  )
})

const SEEDED = { seed: 8 }
const placedArb = fc.uniqueArray(
  fc.record({
    id: idArb,
    host: fc.constantFrom('h1', 'h2', 'h3'),
    zone: fc.constantFrom(undefined, 'z1', 'z2'),
  }),
  { selector: ({ id }) => id, minLength: 2, maxLength: 7 },
)
const pairsOf = (members: readonly Candidate[]) =>
  assign(members, 16).map(({ owner, standby }) => [owner, standby])

/** The rule as the manual states it. With equal weights, the highest hash is the highest score. */
function modelStandby(members: readonly Candidate[], owner: Candidate, shard: number): string {
  const others = members.filter(member => member !== owner)
  const choices = [
    others.filter(({ zone, host }) => (zone && owner.zone ? zone !== owner.zone : host !== owner.host)),
    others.filter(({ host }) => host !== owner.host),
    others,
  ].find(some => some.length > 0)!
  const hashOf = ({ id }: Candidate) => createHash('sha256').update(`${shard}\n${id}`).digest('hex')
  return choices.reduce((best, member) => (hashOf(member) > hashOf(best) ? member : best)).id
}

test('locations change no owner, and the standby is that of the model', async () => {
  await fc.assert(
    fc.property(placedArb, members => {
      const expected = pairsOf(members.map(({ id }) => ({ id }))).map(([owner], shard) => [
        owner,
        modelStandby(members, members.find(({ id }) => id === owner)!, shard),
      ])
      assert.deepEqual(pairsOf(members), expected)
      assert.deepEqual(pairsOf(members.toReversed()), expected)
    }),
    SEEDED,
  )
})

test('on one host, locations change nothing', async () => {
  await fc.assert(
    fc.property(placedArb, members => {
      const plain = members.map(({ id }) => ({ id }))
      assert.deepEqual(pairsOf(members.map(({ id }) => ({ id, host: 'h1' }))), pairsOf(plain))
    }),
    SEEDED,
  )
})

test('a standby that lives is the successor, whichever members die with the owner', async () => {
  await fc.assert(
    fc.property(placedArb, fc.integer({ min: 1, max: 4 }), (members, deaths) => {
      const dead = new Map<unknown, Candidate>(members.slice(0, deaths).map(member => [member.id, member]))
      const after = assign(members.slice(deaths), 16)
      for (const [shard, [owner, standby]] of pairsOf(members).entries())
        if (dead.has(owner) && !dead.has(standby))
          assert.equal(successorOf(after[shard]!, dead.get(owner)), standby)
    }),
    SEEDED,
  )
})
