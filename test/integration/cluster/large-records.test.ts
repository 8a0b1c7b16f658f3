/** Workflows with long lists or long recorded steps in a cluster. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow, each } from '#runtime/index.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { until } from '#test/support/until.ts'

const items = Array.from({ length: 120 }, (_, index) => index)
const reached = new Set<number>()
let release = () => {}
const released = new Promise<void>(resolve => {
  release = resolve
})

const date = activity(async ({ input }: { input: number }) => {
  reached.add(input)
  if (input >= 100) await released
  return new Date(input)
})
const text = activity(async ({ input }: { input: number }) => 'x'.repeat(input))

const job = defineWorkflow({
  type: 'job',
  version: '1',
  types: { events: {} as { type: 'GO' } },
  actors: { dates: each(date, { concurrency: 4 }), text },
  *run({ dates, text, receive }) {
    const settled = yield* dates(items)
    let length = 0
    for (let count = 0; count < 3; count++) length += (yield* text(400_000)).length
    yield* receive('GO')
    return { length, times: settled.map(one => (one.status === 'fulfilled' ? one.value.getTime() : -1)) }
  },
})

test('another member continues an each from the log, and forks a workflow that is larger than a message', async t => {
  const fixture = await RepairFixture.open(t, [job])
  await (await fixture.start('m1', { shards: 2 })).actor(job, 'j').start()
  await until(async () => reached.has(103) || undefined)
  const second = await fixture.start('m2', { shards: 2 })
  release()
  await fixture.stop('m1')
  const handle = second.actor(job, 'j')
  await handle.waitFor(state => state.hasTag('GO'))
  // The two keys belong to different shards.
  for (const key of ['a', 'b']) {
    await handle.fork(key)
    await second.actor(job, key).send({ type: 'GO' })
    assert.deepEqual(await second.actor(job, key).output(), { length: 1_200_000, times: items })
  }
  assert.deepEqual(fixture.errors, [])
})
