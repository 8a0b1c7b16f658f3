/**
 * When the journal of a shard that has moved must stay, although the other members confirm it.
 * test/integration/cluster/zones.test.ts has whole moves.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { encode } from '#actors/codec/codec.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { MovedJournals } from '#runtime/hosts/member/history/moved-journals.ts'
import { extentOf } from '#runtime/hosts/member/shards/journal-extent.ts'
import { hasJournal } from '#runtime/hosts/member/shards/shard-directory.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { writeShard } from '#test/support/journal-sender.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

/**
 * The member `id` of a cluster in which shard 0 is assigned to `owner` and `standby`. It has a journal of that shard on
 * its disk, and the other members confirm whatever it asks.
 * @param open the journal with which the member runs the shard, if it does
 */
async function memberFor(t: TestContext, id: string, open?: Journal) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await writeShard(path, ['order/a'])
  let members = ['owner', 'standby', 'former', 'other'].map(id => ({ id, host: id, since: 0 }))
  let elapsedMs = 0
  let onChange = () => {}
  let runRound = (): unknown => undefined
  const state = { isSending: false, onRequest() {} }
  const ask = () => {
    state.onRequest()
    return { reply: Promise.resolve(encode({ ok: true, isConfirmed: true })) }
  }
  const journals = new MovedJournals({
    path,
    limits,
    logger: { warn: (fields: object) => assert.fail(JSON.stringify(fields)) },
    clock: {
      elapsed: () => elapsedMs,
      after(_: number, task: () => unknown) {
        runRound = task
        return () => {}
      },
    },
    layout: { names: namesOf(), incarnation: 1 },
    client: { requests: { ask } },
    membership: {
      id,
      isValid: () => true,
      members: () => members,
      assignedTo: () => ['owner', 'standby'],
      owner: () => ({ member: 'owner' }),
      onChange: (listener: () => void) => (onChange = listener),
    },
    directory: { forgetCopy() {}, recordCopies() {} },
    keeper: { inTurn: (work: () => Promise<void>) => work() },
    transfers: { isSending: () => state.isSending },
    member: () => ({
      shard: () => open && { journal: open },
      whileClosed: (_: number, work: () => Promise<void>) => work(),
    }),
  } as unknown as ConstructorParameters<typeof MovedJournals>[0])
  journals.start()
  return {
    journals,
    state,
    leave(id: string): void {
      members = members.filter(member => member.id !== id)
      onChange()
    },
    /** Lets that time pass, runs one round of deletions, and returns whether the journal is still there. */
    async keepsJournalAfter(ms: number): Promise<boolean> {
      elapsedMs += ms
      await runRound()
      return hasJournal(0, { path })
    },
  }
}

test('a moved journal stays while it is sent, also if the transfer begins during the confirmations', async t => {
  const { state, keepsJournalAfter } = await memberFor(t, 'former')
  state.onRequest = () => {
    state.isSending = true
  }
  assert.equal(await keepsJournalAfter(limits.movedJournalMs), true)
  state.onRequest = () => {}
  assert.equal(await keepsJournalAfter(limits.movedJournalMs), true)
  state.isSending = false
  assert.equal(await keepsJournalAfter(limits.movedJournalMs), false)
})

test('a moved journal stays for longer after a member has left, since its shard may move back', async t => {
  const { leave, keepsJournalAfter } = await memberFor(t, 'former')
  leave('other')
  assert.equal(await keepsJournalAfter(limits.movedJournalAfterLeaveMs - 1), true)
  assert.equal(await keepsJournalAfter(1), false)
})

test('a member confirms a journal only once its own is safe on its disk', async t => {
  const journal: Journal = new MemoryJournal()
  const { journals } = await memberFor(t, 'standby', journal)
  const sync = t.mock.method(journal, 'sync', (): boolean => false)
  assert.equal(journals.confirm(extentOf(0, journal)), false)
  sync.mock.mockImplementation(() => true)
  assert.equal(journals.confirm(extentOf(0, journal)), true)
})
