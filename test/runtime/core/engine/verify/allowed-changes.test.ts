import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRuntime, defineWorkflow } from '#runtime/index.ts'
import { Deploys } from '#test/support/edited-code.ts'
import { until } from '#test/support/until.ts'

function orderWith({ timeoutMs = 1_000, note = 'a', first = 'opened', last = 'closed' }) {
  return defineWorkflow({
    type: 'order',
    version: '1',
    context: { note: '' },
    types: { events: {} as { type: 'PAY' }, emitted: {} as { type: string } },
    *run({ receive, emit, context }) {
      context.note = note
      emit({ type: first })
      yield* receive('PAY', { timeoutMs })
      emit({ type: last })
    },
  })
}

test('an edit with which the recorded steps still replay is a difference only for the strict check', async t => {
  const site = new Deploys(t)
  await site.deploy(orderWith({}))
  await site.send('expired')
  await site.runtime.advance('1h')
  await site.send('paid', 'PAY')
  await site.send('waiting')
  for (const edit of [{ timeoutMs: 500 }, { note: 'b' }, { last: 'other' }]) {
    const { differences, replayedDifferently } = site.strict(orderWith(edit))
    assert.deepEqual(differences, [])
    assert.deepEqual(
      replayedDifferently.map(({ actor }) => actor),
      ['order/expired', 'order/paid', ...('last' in edit ? [] : ['order/waiting'])],
    )
  }
  const { differences } = site.strict(orderWith({ first: 'other' }))
  assert.deepEqual(
    differences.map(({ actor }) => actor),
    ['order/waiting'],
  )
})

test('the sampler finds a value that is not replayed, also in a run that has ended', async t => {
  let drawn = 0
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    *run({ sleep }) {
      yield* sleep(0)
      return drawn++
    },
  })
  const logged: string[] = []
  await using runtime = await createRuntime({
    actors: [order],
    path: new Deploys(t).path,
    limits: { verifyEveryMs: 5, verifyPercentMax: 100 },
    logger: { warn() {}, error: (_, message) => void logged.push(message) },
  })
  let count = 0
  await until(async () => {
    await runtime.actor(order, `o${count++}`).start(undefined, { until: 'done' })
    return logged[0]
  })
  assert.match(logged[0]!, /differs from what was committed/)
})
