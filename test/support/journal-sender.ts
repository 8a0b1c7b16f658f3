/** A member's side of the transfer of journals, which tests reach without a server. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { namesOf } from '#cluster/connection/names.ts'
import { type FetchDeps, JournalTransfers } from '#runtime/hosts/member/api/journal-transfer.ts'
import { shardDirectory } from '#runtime/hosts/member/shards/shard-directory.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'
import { CommitMaker } from './journal-commits.ts'
import { openForTest, temporaryDirectory } from './journal-files.ts'

/** Writes a journal of shard 0 into a member's directory, with one entry for each address. */
export async function writeShard(path: string, addresses: readonly string[]): Promise<void> {
  const journal = openForTest(shardDirectory(0, { path }))
  await journal.append(new CommitMaker().make(addresses.map(address => ({ address }))))
  journal.close()
}

/** A member whose journal of shard 0 has three entries. Its clock moves only when the test moves it. */
export async function journalSender(t: TestContext) {
  const directory = temporaryDirectory()
  const path = join(directory.path, 'sender')
  await writeShard(path, ['order/a', 'order/b', 'order/c'])
  const clock = new VirtualClock(0)
  const fail = (_: object, message: string) => assert.fail(message)
  const deps = { path, clock, logger: { warn: fail, error: fail }, journalOf: () => undefined }
  const transfers = new JournalTransfers(deps)
  t.after(() => transfers.close().finally(directory.remove))
  const ask = (_subject: string, _what: string, body: Uint8Array) => ({ reply: transfers.handle(body) })
  const fetchDeps = { client: { requests: { ask } }, layout: { names: namesOf() }, limits }
  return {
    deps,
    transfers,
    /** With these, `fetchJournal` sends its requests straight to `transfers`. */
    fetchDeps: fetchDeps as unknown as FetchDeps,
    /** A path for the files of the receiver. Nothing exists there yet. */
    receiver: join(directory.path, 'receiver'),
  }
}
