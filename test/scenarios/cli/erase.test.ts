/** `perdure erase` and `perdure compact`, with a runtime and without. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRuntime } from '#runtime/index.ts'
import { parcel } from '#test/support/http-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { person } from '#test/support/note-taker.ts'
import { filesWith } from '#test/support/stored-text.ts'
import { perdure } from './in-process.ts'

test('erase leaves nothing of an actor and says what it does not cover', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using runtime = await createRuntime({ actors: [person], path })
  await runtime.actor(person, 'ann').send({ type: 'NOTE', text: 'secret-ann' })
  assert.match(
    (await perdure(path, 'erase', 'person/ann')).stdout,
    /^person\/ann is erased\nnot covered: earlier backups/,
  )
  // Enough data for a compaction that copies the file.
  for (let n = 0; n < 8; n++)
    await runtime.actor(person, 'bob').send({ type: 'NOTE', text: 'secret-bob'.repeat(20_000) })
  await runtime.stop()
  assert.deepEqual(filesWith(path, 'secret-ann'), [])

  assert.deepEqual(JSON.parse((await perdure(path, 'erase', 'person/bob', '--json')).stdout), {
    existed: true,
  })
  assert.deepEqual(filesWith(path, 'secret-bob'), [])
  assert.match((await perdure(path, 'compact')).stdout, /^compacted from \d{3},\d{3} to \d{3},\d{3} bytes\n$/)
})

test('commands for root actors refuse a child and leave its parent alone, with a runtime and without', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using runtime = await createRuntime({ actors: [parcel], path })
  await runtime.actor(parcel, 'p').start({ to: 'Ann' })
  const before = (await perdure(path, 'history', 'parcel/p', '--json')).stdout
  const refuse = async (commands: readonly (readonly string[])[]) => {
    for (const [name, ...rest] of commands)
      assert.match((await perdure(path, name!, 'parcel/p/item.1', ...rest)).stderr, /a root actor/, name)
    assert.equal((await perdure(path, 'history', 'parcel/p', '--json')).stdout, before)
  }
  const atRest = [['erase'], ['quarantine', 'why'], ['release']]
  await refuse([...atRest, ['reset', '1', 'why'], ['fork', 'copy'], ['upgrade'], ['start']])
  await runtime.stop()
  await refuse(atRest)
})
