/** A fetched journal replaces a shard's own only if it has more, and no other copy remains. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { FetchedJournals, type FetchedJournalsDeps } from '#runtime/hosts/member/history/fetched-journals.ts'
import { readExtent } from '#runtime/hosts/member/shards/shard-directory.ts'
import { testHolder } from '#test/support/journal-files.ts'
import { journalSender, writeShard } from '#test/support/journal-sender.ts'

/** A member that can fetch a journal with the positions 1 to 3. The log has no later commits. */
async function receiverFor(t: TestContext) {
  const sender = await journalSender(t)
  const follower = { caughtUp: async () => {}, ended: new Promise<void>(() => {}), stop: async () => {} }
  const deps: FetchedJournalsDeps = {
    ...sender.deps,
    ...sender.fetchDeps,
    path: sender.receiver,
    holder: testHolder,
    streamsOf: () => ({ log: 'the log', follow: () => follower }),
    coldStartIn: () => assert.fail('no checkpoint is loaded'),
  }
  return { deps, journals: new FetchedJournals(deps), work: join(deps.path, 'fetching') }
}

test("a fetched journal is refused if it ends before the shard's own, or begins no earlier", async t => {
  const { journals } = await receiverFor(t)
  for (const own of [
    { historyFrom: 3, position: 4 },
    { historyFrom: 1, position: 3 },
  ]) {
    await assert.rejects(journals.prepare(0, { member: 'sender' }, own, t.signal), /found one from 1 to 3/)
    journals.discard(0)
  }
})

test('the journal that a fetched one has replaced is deleted, since erasures do not reach it', async t => {
  const { deps, journals, work } = await receiverFor(t)
  await writeShard(deps.path, ['order/a'])
  await journals.prepare(0, { member: 'sender' }, { historyFrom: 2, position: 2 }, t.signal)
  journals.install(0)
  journals.discard(0)
  assert.equal(readExtent(0, deps).position, 3)
  assert.deepEqual(readdirSync(work), [])
})

test('a member that starts deletes the journals that a killed one was fetching', async t => {
  const { deps, work } = await receiverFor(t)
  await writeShard(work, ['order/a'])
  new FetchedJournals(deps)
  assert.equal(existsSync(work), false)
})
