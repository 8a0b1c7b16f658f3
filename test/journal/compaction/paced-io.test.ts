/** Flushing and freeing files in steps changes no file that still has a name. */
import assert from 'node:assert/strict'
import { linkSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { flushInSteps, releaseFile } from '../../../journal/compaction/paced-io.js'

test('a hard link to a file that is flushed, deleted and released keeps its bytes', async t => {
  const directory = mkdtempSync(join(tmpdir(), 'perdure-paced-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const [path, link, bytes] = [
    join(directory, 'file'),
    join(directory, 'link'),
    Buffer.alloc(5_000_001, 'pattern'),
  ]
  writeFileSync(path, bytes)
  linkSync(path, link)
  await flushInSteps(path)
  const file = openSync(path, 'r+')
  rmSync(path)
  await releaseFile(file, () => false)
  assert.ok(readFileSync(link).equals(bytes))
})
