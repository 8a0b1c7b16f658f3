/** `perdure list` pages with a cursor, takes several states, shows a selector's answers, and groups its counts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRuntime } from '#runtime/index.ts'
import { claim } from '#test/support/claims.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { perdure } from './in-process.ts'

test('a list is paged and grouped, with a runtime and without one', async t => {
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({ actors: [claim], path })
  t.after(() => runtime.stop().finally(remove))
  for (const key of 'abc') await runtime.actor(claim, key).start({ customer: key, reviewers: ['ann', 'bob'] })
  await runtime.actor(claim, 'b').send({ type: 'PAY' })
  const list = (...flags: string[]) =>
    perdure(path, 'list', 'claim', '--in', 'review', '--in', 'paid', ...flags)

  const first = JSON.parse((await list('--json', '--limit', '2', '--select', 'owner')).stdout)
  assert.deepEqual(
    first.rows.map((row: { selected: string }) => row.selected),
    ['a', 'b'],
  )
  assert.match((await list('--in', 'reveiw', '--count')).stderr, /did you mean 'review'/)

  await runtime.stop()
  assert.match((await list('--cursor', first.cursor)).stdout, /^ACTOR.*\nclaim\/c .*reviewers=ann,bob\n$/)
  assert.match((await list('--cursor', first.cursor, '--newest')).stderr, /another query/)
  assert.match((await list('--group-by', 'status')).stdout, /^VALUE +COUNT\nactive +2\ndone +1\n$/)
})
