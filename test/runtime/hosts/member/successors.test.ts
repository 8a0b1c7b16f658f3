/** Which copies a stopping member relies on. test/integration/cluster/restart-wait.test.ts has real members. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { encode } from '#actors/codec/codec.ts'
import { limits } from '#actors/limits/limits.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { MemberShard } from '#runtime/hosts/member/shards/member-shard.ts'
import { Successors, type SuccessorsDeps } from '#runtime/hosts/member/successors.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const { path, remove } = temporaryDirectory()
after(remove)
mkdirSync(join(path, 'shard-0'))
writeFileSync(join(path, 'shard-0', 'journal.db'), '')

interface Other {
  readonly copy?: object
  readonly reply?: object
  readonly view?: object
}

/** The member `me` owns shard 0 at position 100. Unless the test says otherwise, each other member has all of it. */
function stopping(
  others: Record<string, Other>,
  { floor = 50, assigned = ['next', 'spare'], isOpen = true } = {},
) {
  const replyOf = (id: string) => ({
    ok: true,
    shards: [{ shard: 0, role: 'standby', position: 100, incarnation: 2, ...others[id]!.copy }],
    ...others[id]!.reply,
  })
  const deps = {
    path,
    limits,
    clock: new SystemClock(),
    layout: { incarnation: 2, names: { member: (id: string) => id } },
    client: { requests: { ask: (id: string) => ({ reply: Promise.resolve(encode(replyOf(id))) }) } },
    floors: { get: async () => (floor > 0 ? { position: floor } : undefined) },
    membership: {
      id: 'me',
      members: () => Object.entries(others).map(([id, { view }]) => ({ id, ...view })),
      assignedTo: () => assigned,
    },
  } as unknown as SuccessorsDeps
  let endDrain = (_: string | undefined) => {}
  const successors: Successors = new Successors(deps, {
    shards: () =>
      isOpen ? [{ number: 0, isOwned: true, journal: { position: 100, historyFrom: 1 } } as MemberShard] : [],
    onChange: () => endDrain(successors.found.get(0)),
  })
  const drain = new Promise<string | undefined>(resolve => {
    endDrain = resolve
  })
  return { successor: () => successors.searchDuring(drain), isCopied: () => successors.haveAllHistories() }
}

test('the successor is the member with the longest history, and among those the assigned owner', async () => {
  assert.equal(await stopping({ standby: {}, spare: {}, next: {} }).successor(), 'next')
  assert.equal(await stopping({ next: { copy: { historyFrom: 50 } }, standby: {} }).successor(), 'standby')
})

test('no shard is handed over while it is still assigned to the stopping member', async () => {
  assert.equal(await stopping({ standby: {} }, { assigned: ['me', 'standby'] }).successor(), undefined)
})

for (const [what, other, successor, isCopied] of [
  ['is complete', {}, 'other', true],
  ['lacks the earlier history', { copy: { historyFrom: 50 } }, 'other', false],
  ['lags', { copy: { position: 50 } }, undefined, true],
  ["ends before the log's floor", { copy: { position: 49 } }, undefined, false],
  ['is of an earlier log', { copy: { incarnation: 1 } }, undefined, false],
  ['is broken', { copy: { role: 'broken' } }, undefined, false],
  ['is on a full disk', { reply: { [STORED_NAME.storageProblem]: 'no space' } }, undefined, false],
  ['is on a member that leaves too', { view: { draining: true } }, undefined, false],
  ['is on a member with a wrong clock', { view: { skewed: true } }, undefined, false],
] as const)
  test(`a copy that ${what} ${successor ? 'takes' : 'does not take'} the shard, and ${isCopied ? 'allows a' : 'allows no'} wait`, async () => {
    const member = stopping({ other })
    assert.deepEqual([await member.successor(), await member.isCopied()], [successor, isCopied])
  })

test('a closed journal counts as a whole history', async () => {
  const isCopied = (copy: object) => stopping({ other: { copy } }, { isOpen: false }).isCopied()
  assert.deepEqual([await isCopied({}), await isCopied({ historyFrom: 50 })], [true, false])
})

test('an empty copy allows no wait, even if the log has no floor', async () => {
  assert.equal(await stopping({ other: { copy: { position: 0 } } }, { floor: 0 }).isCopied(), false)
})
