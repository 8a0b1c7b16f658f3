/** Flushing and freeing files in steps changes no file that still has a name. */
import assert from 'node:assert/strict'
import { closeSync, linkSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { flushInSteps, releaseFile, syncWhileWriting } from '#journal/compaction/paced-io.ts'
import { until } from '#test/support/until.ts'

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
  await flushInSteps(path, 0)
  const file = openSync(path, 'r+')
  rmSync(path)
  await releaseFile(file, () => false)
  assert.ok(readFileSync(link).equals(bytes))
})

test('a file is synced while it is being written, and the error of its writer is passed on', async t => {
  const directory = mkdtempSync(join(tmpdir(), 'perdure-paced-'))
  const file = openSync(join(directory, 'file'), 'a')
  t.after(() => {
    closeSync(file)
    rmSync(directory, { recursive: true })
  })
  const written = syncWhileWriting(file, async synced => {
    for (const bytes of [1_000, 2_000]) {
      writeFileSync(file, Buffer.alloc(1_000))
      await until(async () => synced[0] === bytes || undefined)
    }
    throw new Error('no room')
  })
  await assert.rejects(written, /no room/)
})
