/** The manual's way to query everything in a backup, whose SQL views lack the last commits. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { createRuntime, defineStore, queryJournal } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { untilEqual } from '#test/support/until.ts'
import { perdure } from './in-process.ts'

const order = defineStore({ type: 'order', version: '1', store: { context: {}, on: {} } })

test('the views of a backup catch up under a paused runtime', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const backup = join(path, 'backup')
  const restored = join(path, 'restored')
  await using original = await createRuntime({ actors: [order], path: join(path, 'data') })
  for (const key of ['o-1', 'o-2', 'o-3']) await original.actor(order, key).start()
  await original.backup(backup)

  assert.equal((await perdure(undefined, 'restore', backup, restored, '--paused')).code, 0)
  await using _copy = await createRuntime({
    actors: [order],
    path: restored,
    logger: { warn() {}, error() {} },
  })
  const query = "SELECT count(*) AS orders FROM actors WHERE address LIKE 'order/%'"
  await untilEqual(async () => (await queryJournal(restored, query))[0]?.orders, 3)
})
