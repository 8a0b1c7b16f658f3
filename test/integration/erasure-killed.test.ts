/** A process that is killed during an erasure loses nothing, and the next process completes the erasure by itself. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import type { SqliteJournal } from '#journal/index.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { person } from '#test/support/note-taker.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { until } from '#test/support/until.ts'

const PROGRAM = new URL('../support/erasing-program.ts', import.meta.url)
const STEPS = {
  'before the copy is made': ['mkdtempSync', 'after'],
  'when the copy is complete': ['chmodSync', 'before'],
  'when the write-ahead log is removed': ['renameSync', 'before'],
  'when the copy has replaced the file': ['renameSync', 'after'],
}

for (const [step, call] of Object.entries(STEPS))
  test(`killed ${step}`, async t => {
    const { path, remove } = temporaryDirectory()
    t.after(remove)
    const child = new ChildProgram(PROGRAM, [path, ...call])
    let acknowledged = 0
    for await (const line of child.output) acknowledged = Number(line)
    assert.equal(await child.ended(), 'SIGKILL')

    await using runtime = (await createRuntime({ actors: [person], path })) as EmbeddedRuntime
    const journal = runtime.shard.journal as SqliteJournal
    assert.equal(await runtime.actor(person, 'secret-key').getSnapshot(), undefined)
    assert.ok((await runtime.actor(person, 'bob').getSnapshot())!.context.notes >= acknowledged)
    await until(async () => !journal.hasErasure || undefined)
    assert.deepEqual(filesWith(path, 'secret-'), [])
    assert.equal(journal.verifyChain(), journal.position)
    assert.deepEqual(verifyJournal(journal, runtime.bindings, limits).differences, [])
  })
