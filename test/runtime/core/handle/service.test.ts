/** Lists of several pages. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ListedView } from '#actors/contract/views.ts'
import { pageReader } from '#runtime/core/handle/service.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'
import { person } from '#test/support/note-taker.ts'

test('a list by age is complete although outages hold up its requests', async () => {
  await using rt = await engineFixture([person])
  for (const key of 'fedcba') {
    await rt.actor(person, key).start(undefined)
    await rt.advance(1_000)
  }
  const { api, clock } = rt.engine.service
  const delaysMs = [0, 15_000, 0, 5_000]
  const pageAfter = pageReader<ListedView>({ type: 'person', newerThanMs: 5_500 }, clock, async request => {
    await rt.advance(delaysMs.shift() ?? 0)
    return api.list({ ...request, limit: 2 })
  })
  const listed: ListedView[] = []
  for (let pages = 0; pages < 3; pages++) listed.push(...(await pageAfter(listed.at(-1))))
  assert.equal(listed.map(({ key }) => key).join(''), 'abcde')
})
