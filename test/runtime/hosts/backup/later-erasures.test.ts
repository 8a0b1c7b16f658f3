/** A restore repeats only the erasures that its backup lacks. test/integration/cluster has whole restores. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asStored } from '#actors/codec/blob.ts'
import { limits } from '#actors/limits/limits.ts'
import { auditKeyOf } from '#actors/model/audit.ts'
import type { Command } from '#actors/model/command.ts'
import { JournalSource } from '#journal/index.ts'
import { thisProcess } from '#runtime/compose.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { SavedCommand } from '#runtime/hosts/backup/backup-format.ts'
import { LaterErasures } from '#runtime/hosts/backup/later-erasures.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import { CommitMaker } from '#test/support/journal-commits.ts'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'
import { add, list, OWNER } from '#test/support/outbox-actors.ts'

const holder = { ...thisProcess(), since: 0 }

function erasureOf(address: string) {
  const actor = auditKeyOf(address)
  return [actor, { at: 1, operation: 'erase', via: 'cli', actor, type: 'list' }] as const
}

test('an unread command that starts a new actor under a key that was erased before the backup is kept', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const runtime = (await createRuntime({ actors: [list], path })) as EmbeddedRuntime
  await runtime.actor(list, 'ann').start(OWNER)
  await runtime.actor(list, 'ann').erase()
  const audit = runtime.shard.journal.audit({ since: 0, limit: 10 })
  await runtime.stop()
  const erasure = audit.find(({ operation }) => operation === 'erase')!

  const deps = { holder, clock: new SystemClock(), limits, signal: t.signal }
  const erasures = new LaterErasures(new Map([[erasure.actor, erasure]]), deps)
  await erasures.applyTo([path])
  const unread: SavedCommand = {
    command: {
      kind: 'message',
      commandId: 'new',
      target: 'list/ann',
      event: add(1),
      start: { input: OWNER },
    },
  }
  assert.deepEqual([...erasures.keptCommands([unread])], [unread])
})

test('an unread ask to an erased actor becomes a refusal, unless its sender was erased too', t => {
  const askFrom = (sender: string): SavedCommand => {
    const replyTo = { actor: sender, incarnation: 1, id: 'ask', epoch: 1, task: 0, attempt: 1 }
    return {
      command: { kind: 'message', commandId: sender, target: 'list/ann', event: add(1), ask: { replyTo } },
    }
  }
  const deps = { holder, clock: new SystemClock(), limits, signal: t.signal }
  const erasures = new LaterErasures(new Map(['list/ann', 'list/bob'].map(erasureOf)), deps)
  const kept = [...erasures.keptCommands([askFrom('list/bob'), askFrom('list/cy')])]
  assert.deepEqual(
    kept.map(({ command }) => [command.kind, command.target]),
    [['result', 'list/cy']],
  )
})

test('a blob of an erased actor is kept if a waiting command for another actor names it too', async t => {
  const [onlyErased, alsoUnread, alsoPending] = ['a'.repeat(64), 'b'.repeat(64), 'c'.repeat(64)]
  const hashes = [onlyErased, alsoUnread, alsoPending]
  const commandWith = (target: string, named: string[]): Command => {
    const files = named.map(hash => asStored(new Blob(['a file']), hash))
    return { kind: 'message', commandId: target, target, event: { type: 'ATTACH', files } }
  }
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const journal = openForTest(path)
  const pending = [commandWith('list/cy', [alsoPending])]
  await journal.append(new CommitMaker().make([{ address: 'list/bob' }], { pending }))
  journal.close()

  const deps = { holder, clock: new SystemClock(), limits, signal: t.signal }
  const erasures = new LaterErasures(new Map([erasureOf('list/ann')]), deps)
  const unread = [commandWith('list/ann', hashes), commandWith('list/bob', [alsoUnread])]
  const saved = unread.map(command => ({ command }))
  const source = new JournalSource(path, { ...deps, cacheKib: 1024 })
  const kept = [...erasures.keptBlobs(hashes, [source], saved)]
  source.close()
  assert.deepEqual(kept, [alsoUnread, alsoPending])
})
