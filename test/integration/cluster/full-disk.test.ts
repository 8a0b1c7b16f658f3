/** A member whose disk is full: its accepted commands are in the log, and the shard continues on a member with space. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PerdureError } from '#actors/errors/errors.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { counter } from '#test/support/faulty-actors.ts'
import { noise } from '#test/support/journal-commits.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { ended, until } from '#test/support/until.ts'

const PAD = noise(50_000)
const LIMITS = { copyBufferCommitsMax: 2, journalFullRetryMs: 20 }
const NO_ROOM = 'commits cannot be stored at present; they will be tried again'

const adding = (member: ClusterMember, n: number) =>
  member.actor(counter, 'c').ask({ type: 'ADD', pad: PAD }, { id: `add-${n}`, timeoutMs: TIMEOUT_MS })

const isOwner = (member: ClusterMember) => until(() => member.owned.length === 1 || undefined)

test('a full journal stalls its shard, reports that, and loses no command', async t => {
  const fixture = await RepairFixture.open(t, [counter])
  const first = await fixture.start('m1', {}, LIMITS, { bytesMax: 1_000_000 })
  await isOwner(first)
  let told = 0
  const failure = await (async () => {
    for (;;) {
      const { snapshot } = await adding(first, told)
      assert.equal(snapshot.context.n, ++told)
      assert.ok(told < 100, 'the disk is never full')
    }
  })().catch((error: unknown) => error)
  assert.ok(failure instanceof PerdureError && failure.retryable, String(failure))
  assert.deepEqual([failure.code, failure.details?.commandId], ['JournalFull', `add-${told}`])
  assert.ok(told >= 3, `${told} were taken`)
  await until(() => fixture.errors.some(({ message }) => message === NO_ROOM) || undefined)
  assert.deepEqual([first.owned, [...first.broken]], [[0], []], 'it stands still, and is well otherwise')
  assert.equal((await first.actor(counter, 'c').getSnapshot())?.context.n, told, 'what is known can be read')

  // Another member has space.
  const second = await fixture.start('m2', {}, LIMITS)
  await fixture.stop('m1')
  await isOwner(second)
  assert.equal((await adding(second, told)).snapshot.context.n, told + 1, 'once, whoever stepped it')
  assert.equal((await adding(second, told + 1)).snapshot.context.n, told + 2)

  // The first member has space again.
  const again = await fixture.start('m1', {}, LIMITS)
  await fixture.stop('m2')
  await isOwner(again)
  assert.equal((await adding(again, told + 2)).snapshot.context.n, told + 3)
  const ids: string[] = []
  for await (const { command } of again.actor(counter, 'c').history()) ids.push(command.commandId)
  assert.deepEqual(ids, ['add-0.start', ...Array.from({ length: told + 3 }, (_, n) => `add-${n}`)])
})

test('a member whose disk is full stops while it is behind the log', async t => {
  const fixture = await RepairFixture.open(t, [counter])
  const owner = await fixture.start('m1', {}, LIMITS)
  await isOwner(owner)
  const ADDS = 40
  for (let n = 0; n < ADDS; n++) await adding(owner, n)
  await fixture.stop('m1')

  // It can never catch up, so it waits in the middle of taking the shard over.
  await fixture.start('m2', {}, LIMITS, { bytesMax: 1_000_000 })
  await until(() => fixture.errors.some(({ message }) => message === NO_ROOM) || undefined)
  await ended(fixture.stop('m2'))

  const again = await fixture.start('m1', {}, LIMITS)
  assert.equal((await adding(again, ADDS)).snapshot.context.n, ADDS + 1)
})
