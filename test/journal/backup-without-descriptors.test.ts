import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { openForTest, temporaryDirectory } from '#test/support/journal-files.ts'

test('a backup in a process with too many open files says so, and can be repeated', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  openForTest(join(path, 'data')).close()
  const program = `
    import { closeSync, openSync } from 'node:fs'
    import { backupJournal } from '${import.meta.resolve('../../journal/backup/backup.ts')}'
    const { stdout, stderr } = process
    const files = []
    try {
      for (;;) files.push(openSync('/dev/null'))
    } catch {}
    const error = await backupJournal('data', 'copy').catch(error => error)
    for (const file of files) closeSync(file)
    await backupJournal('data', 'copy')
    stdout.write(error.message)`
  const limited = ['-c', 'ulimit -n 512; exec "$0" --input-type=module -e "$1"', process.execPath, program]
  const { stdout } = await promisify(execFile)('/bin/sh', limited, { cwd: path })
  assert.match(stdout, /^a backup failed: this process has too many open files/)
})
