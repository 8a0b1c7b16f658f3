import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogMismatchError, UnavailableError } from '#actors/errors/errors.ts'
import { ShardRepair } from '#runtime/hosts/member/repair/shard-repair.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

/** A member whose journal is as long as the log, and the positions at which the journal was set aside. */
async function repairWith(survey: () => Promise<void>) {
  const journal = new MemoryJournal()
  await journal.append(new CommitMaker().make([{ address: 'order/1' }]))
  const aside: number[] = []
  const repair = new ShardRepair({
    member: 'm1',
    stream: 'LOG',
    incarnation: 1,
    lostTails: { get: async () => undefined, note: async () => {}, forget: async () => {} },
    logger: { warn() {}, error() {} },
    acceptLogLoss: false,
    suspectedLosses: { noteMismatch() {}, isConfirmed: () => true },
    findMismatch: async () => undefined,
    wasStartedEmpty: async () => false,
    openJournal: () => journal,
    survey: async () => {
      await survey()
      return { first: 1, last: 1, agreed: 1 }
    },
    beginWithCheckpoint: () => assert.fail('the log has all of it'),
    setAside: (_, position) => `aside-${aside.push(position)}`,
  })
  return { repair, aside }
}

const otherState = () =>
  new LogMismatchError(
    'another state',
    { stream: 'LOG', shard: 0, address: 'order/1', position: 2 },
    'a',
    'b',
  )

test('a repair that failed while the servers were down succeeds once they are back', async () => {
  let isAway = true
  const { repair, aside } = await repairWith(async () => {
    if (isAway) throw new UnavailableError('no answer')
  })
  await assert.rejects(repair.repair(0, otherState()), UnavailableError)
  assert.deepEqual(aside, [])
  isAway = false
  await repair.repair(0, otherState())
  assert.deepEqual(aside, [1])
  // The same mismatch after rereading the log: the journal is not set aside a second time.
  await assert.rejects(repair.repair(0, otherState()), LogMismatchError)
  assert.deepEqual(aside, [1])
})
