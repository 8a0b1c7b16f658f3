/** Runs the export of the recipes, which deletes its file when no retry follows, as the page has it. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type TestContext, test } from 'node:test'
import { transformSync } from 'esbuild'
import { activity, defineWorkflow } from '#runtime/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { untilEqual } from '#test/support/until.ts'

const { code } = blocksOf(readPage('docs/guides/recipes.md')).find(block =>
  block.code.includes('const exportOrders'),
)!
const exportWith = new Function(
  'activity',
  'writeParts',
  'deleteFile',
  `${transformSync(code, { loader: 'ts' }).code}; return exportOrders`,
)

/** Starts an export whose attempts all hang. `done` lists each attempt and each deletion. */
async function hangingExport(t: TestContext) {
  const done: string[] = []
  const writeParts = async (_file: string, signal: AbortSignal) => {
    done.push('write')
    await once(signal, 'abort')
    throw signal.reason
  }
  const exportOrders: ReturnType<typeof activity<void, string>> = exportWith(activity, writeParts, () =>
    done.push('delete'),
  )
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    actors: { exportOrders },
    *run({ exportOrders }) {
      yield* exportOrders('orders.csv')
    },
  })
  const rt = await engineFixture([job], {}, { warn() {}, error() {} })
  t.after(() => rt.stop())
  const actor = rt.actor(job, 'j')
  await actor.start()
  await untilEqual(() => done, ['write'])
  return { rt, actor, done }
}

test('the file is kept for the retries, and deleted when the last attempt times out', async t => {
  const { rt, actor, done } = await hangingExport(t)
  await rt.advance('2h')
  await untilEqual(() => done, ['write', 'write', 'write', 'write', 'write', 'delete'])
  assert.equal((await actor.getSnapshot())?.status, 'error')
})

test('the file is deleted when the export is canceled', async t => {
  const { actor, done } = await hangingExport(t)
  await actor.cancel('not needed')
  await untilEqual(() => done, ['write', 'delete'])
})
