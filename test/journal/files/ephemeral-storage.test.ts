/** Which directories count as ephemeral, on real file systems. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdirSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ephemeralStorageOf } from '#journal/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const skip = process.platform !== 'linux' && 'needs the file systems of Linux'

test('a directory in memory is ephemeral, also before it exists and behind a link', { skip }, t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  symlinkSync('/dev/shm', join(path, 'link'))
  assert.equal(ephemeralStorageOf('/dev/shm'), 'memory')
  assert.equal(ephemeralStorageOf('/dev/shm/not/made/yet'), 'memory')
  assert.equal(ephemeralStorageOf(join(path, 'link/data')), 'memory')
})

test('any other file system is not ephemeral', { skip }, () => {
  // On some machines, every directory that a test can write is ephemeral.
  assert.equal(ephemeralStorageOf('/proc/data'), undefined)
})

test("a container's own layer is ephemeral", { skip }, t => {
  const { path, remove } = temporaryDirectory()
  const [image, layer, work, root] = ['image', 'layer', 'work', 'root'].map(name => join(path, name))
  for (const directory of [image, layer, work, root]) mkdirSync(directory!)
  const options = `lowerdir=${image},upperdir=${layer},workdir=${work}`
  const isMounted = spawnSync('mount', ['-t', 'overlay', '-o', options, 'overlay', root!]).status === 0
  t.after(() => {
    if (isMounted) execFileSync('umount', ['-l', root!])
    remove()
  })
  if (!isMounted) return t.skip('needs the right to mount')
  assert.equal(ephemeralStorageOf(join(root!, 'data')), "a container's own layer")
})
