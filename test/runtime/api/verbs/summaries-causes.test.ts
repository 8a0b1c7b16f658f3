/** Groups by HTTP status and cause, beside the ids and rows of releases that grouped by the message alone. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import Database from 'better-sqlite3'
import type { ProblemView } from '#actors/contract/problems.ts'
import { journalFiles } from '#journal/index.ts'
import { activity, createRuntime, defineWorkflow } from '#runtime/index.ts'
import { requestFor } from '#test/support/contract-requests.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { testLimits } from '#test/support/timeouts.ts'

/** What a batch of format 5 holds for these errors. */
const RELEASED_ID = 'failed-1f16db10fdda-e20c781883f4'

test('a 503 and a 401 are retried apart, and a released id or row stands for both', async t => {
  let isDown = true
  const charge = activity(
    async ({ input }: { input: number }) => {
      if (isDown) throw new Error(`status code ${input}`)
    },
    { retry: { attempts: 1 } },
  )
  const bill = defineWorkflow({
    type: 'bill',
    version: '1',
    actors: { charge },
    *run({ charge }, status: number) {
      yield* charge(status)
    },
  })
  const { path, remove } = temporaryDirectory()
  const open = () =>
    createRuntime({
      authorize: () => true,
      actors: [bill],
      path,
      limits: testLimits,
      logger: { warn() {}, error() {} },
    })
  let runtime = await open()
  t.after(() => runtime.stop().finally(remove))
  const call = async (...given: Parameters<typeof requestFor>) =>
    Object(await (await runtime.fetch(requestFor(...given))).json())
  const problems = async (): Promise<ProblemView[]> => (await call('problems', {})).problems
  const retried = async (problem: string) => {
    const input = { query: { type: 'bill', problem }, operation: { retry: true } }
    return (await call('start', { address: `perdure:batch/${problem}`, input, until: 'done' })).snapshot
      .context.applied
  }
  for (const [key, status] of [503, 503, 503, 401, 401, 429].entries()) {
    await runtime.actor(bill, `b-${key}`).start(status)
    await assert.rejects(runtime.actor(bill, `b-${key}`).output())
  }
  const groups = await problems()
  assert.deepEqual(
    groups.map(one => `${one.count} ${one.detail}`),
    ['3 status 503', '2 status 401', '1 status 429'],
  )
  await runtime.stop()
  runtime = await open()
  assert.deepEqual(
    (await problems()).map(one => [one.id, one.detail]),
    groups.map(one => [one.id, one.detail]),
  )
  isDown = false
  assert.equal(await retried(groups[0]!.id), 3)

  await runtime.stop()
  const db = new Database(journalFiles(path).journal)
  db.exec("DELETE FROM problem_member WHERE problem LIKE '+%' AND address = 'bill/b-3'").close()
  runtime = await open()
  assert.deepEqual(
    (await problems()).map(one => [one.id, one.count, one.detail]),
    [[RELEASED_ID, 3, undefined]],
  )
  assert.equal(await retried(RELEASED_ID), 3)
})
