/** No copy of a journal outlasts its transfer, since erasures do not reach such copies. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { encode } from '#actors/codec/codec.ts'
import { fetchJournal } from '#runtime/hosts/member/api/journal-transfer.ts'
import { flipByte } from '#test/support/journal-files.ts'
import { journalSender } from '#test/support/journal-sender.ts'
import { untilEqual } from '#test/support/until.ts'

test('a member deletes its copy of a journal once the receiver has stopped asking for it', async t => {
  const { deps, transfers } = await journalSender(t)
  const copies = () => readdirSync(join(deps.path, 'transfers')).length
  await transfers.handle(encode({ id: 'abandoned', shard: 0, file: 'manifest', offset: 0 }))
  assert.deepEqual([transfers.isSending(0), copies()], [true, 1])
  deps.clock.ring(Number.POSITIVE_INFINITY)
  assert.equal(transfers.isSending(0), false)
  await untilEqual(copies, 0)
})

test('a journal that arrives damaged is refused, and neither side keeps a copy', async t => {
  const { deps, transfers, fetchDeps, receiver } = await journalSender(t)
  const copies = join(deps.path, 'transfers')
  const handle = transfers.handle.bind(transfers)
  // The first reply is of the manifest, which has the checksum of the intact copy.
  const damage = () => flipByte(join(copies, readdirSync(copies)[0]!, 'journal.db'), 1_000)
  t.mock.method(transfers, 'handle', (body: Uint8Array) => handle(body).finally(damage), { times: 1 })
  const fetched = fetchJournal('sender', 0, receiver, fetchDeps)
  await assert.rejects(fetched, /does not match its checksum/)
  assert.equal(existsSync(receiver), false)
  assert.deepEqual([transfers.isSending(0), readdirSync(copies)], [false, []])
})
