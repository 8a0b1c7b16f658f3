import assert from 'node:assert/strict'
import { chmodSync, chownSync, mkdirSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { IS_WINDOWS } from '#journal/files/directory.ts'
import { createRuntime, defineWorkflow } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { openDirectory, readableByOthers } from '#test/support/open-directory.ts'
import { testLimits } from '#test/support/timeouts.ts'

const order = defineWorkflow({ type: 'order', version: '1', *run(_, _card: string) {} })
const settings = { actors: [order], limits: { ...testLimits, compactInPlaceBytesMax: 1 } }
const skip = IS_WINDOWS

test('no other user can read a file of a new data directory, or of a restored one', { skip }, async t => {
  const [path, restored, backup] = [openDirectory(t), openDirectory(t), join(openDirectory(t), 'backup')]
  {
    await using runtime = await createRuntime({ ...settings, path, ifHeld: 'take' })
    await runtime.actor(order, 'o-1').start('4242')
    assert.deepEqual(readableByOthers(path), [])
    await runtime.compact()
    await runtime.backup(backup)
    await runtime.pause()
    assert.deepEqual(readableByOthers(path), [])
  }

  // As in a backup of 1.7, and at the root of a volume, which a restore fills instead of replacing it.
  for (const name of readdirSync(backup)) chmodSync(join(backup, name), 0o644)
  mkdirSync(join(restored, 'lost+found'))
  assert.equal((await perdure(undefined, 'restore', backup, restored)).code, 0)
  assert.deepEqual(readableByOthers(restored), [])
})

test("a journal that an operator has opened to a group keeps that mode, and so does the journal's log", {
  skip,
}, async t => {
  const path = openDirectory(t)
  await (await createRuntime({ ...settings, path })).stop()
  chmodSync(join(path, 'journal.db'), 0o640)
  await using runtime = await createRuntime({ ...settings, path })
  await runtime.actor(order, 'o-1').start('4242')
  await runtime.compact()
  for (const name of ['journal.db', 'journal.db-wal', 'journal.db-shm'])
    assert.equal(statSync(join(path, name)).mode & 0o777, 0o640, name)
})

test("a file that root creates belongs to the directory's owner", {
  skip: process.getuid?.() !== 0,
}, async t => {
  const path = openDirectory(t)
  await (await createRuntime({ ...settings, path })).stop()
  chownSync(path, 1000, 1000)
  await perdure(path, 'pause')
  assert.equal(statSync(join(path, 'paused.json')).uid, 1000)
})
