/** When a failed retirement opens its original again. test/integration/cluster has whole retirements. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { type Original, retire } from '#runtime/hosts/backup/retire.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

/** Runs a retirement whose backup fails. `lastRun` returns the id of the run that has closed the original by then. */
async function isReopenedAfterFailure(t: TestContext, lastRun: (ownId: string) => string): Promise<boolean> {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  let closedBy: string | undefined
  const original: Original = {
    retiredBy: async () => closedBy,
    idleSince: async () => undefined,
    async closeAndBackUp(runId) {
      closedBy = lastRun(runId)
      throw new Error('the disk is full')
    },
    async reopen() {
      closedBy = undefined
    },
  }
  await assert.rejects(retire(original, join(path, 'move'), { warn() {} }), /the disk is full/)
  return closedBy === undefined
}

test('a failed run opens the original, unless another run has continued its work', async t => {
  assert.equal(await isReopenedAfterFailure(t, ownId => ownId), true)
  assert.equal(await isReopenedAfterFailure(t, () => 'another run'), false)
})
