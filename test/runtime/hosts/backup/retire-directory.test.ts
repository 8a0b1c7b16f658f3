/** When a data directory may be retired. test/integration/cluster has whole retirements. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { lockSession } from '#journal/index.ts'
import { readRetiredBy } from '#runtime/core/shard/retired-file.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { retireDirectory } from '#runtime/hosts/backup/retire-directory.ts'
import { openForTest, temporaryDirectory, testHolder } from '#test/support/journal-files.ts'

test('a directory is not retired while a former runtime runs attempts, whose results the backup would lack', async t => {
  const directory = temporaryDirectory()
  t.after(directory.remove)
  const [path, backup] = [join(directory.path, 'data'), join(directory.path, 'move')]
  openForTest(path).close()
  const deps = { holder: testHolder, clock: new SystemClock(), limits, signal: t.signal }
  const retire = () => retireDirectory(path, backup, { ...deps, onProgress() {}, warn() {} })

  const endAttempts = lockSession(path, 'former')
  await assert.rejects(retire(), /still runs attempts/).finally(endAttempts)
  assert.deepEqual([readRetiredBy(path), existsSync(backup)], [undefined, false])

  const { runId } = await retire()
  assert.equal(readRetiredBy(path), runId)
})
