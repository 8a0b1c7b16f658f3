/** The time of a directory's last upload. test/integration/litestream.test.ts has the checks that use it. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import type { Litestream } from '#journal/replication/litestream.ts'
import { ReplicaGuard } from '#journal/replication/replica-guard.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

function openGuard(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  // Writing the time needs neither Litestream nor the journal.
  return { path, guard: new ReplicaGuard({} as Litestream, 'id', path, () => assert.fail()) }
}

test('a directory records no upload before its replica has passed the check', async t => {
  const { path, guard } = openGuard(t)
  await guard.noteWrite(assert.fail)
  assert.deepEqual(readdirSync(path), [])
})

test('the time of the last upload is in its file at every moment at which a crash may come', async t => {
  const { path, guard } = openGuard(t)
  guard.isPassed = true
  await guard.noteWrite(assert.fail)
  for (let round = 0; round < 100; round++) {
    let isWritten = false
    void guard.noteWrite(assert.fail).then(() => {
      isWritten = true
    })
    while (!isWritten) {
      assert.match(readFileSync(join(path, 'replicated-id'), 'utf8'), /^\d{13}$/)
      await setImmediate()
    }
  }
})
