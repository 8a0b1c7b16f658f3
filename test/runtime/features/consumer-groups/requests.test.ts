/** Which role a request to a consumer group needs, and which requests the audit log records. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRuntime, defineWorkflow } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { untilEqual } from '#test/support/until.ts'

const payment = defineWorkflow({
  type: 'payment',
  version: '1',
  types: { emitted: {} as { type: 'paid' } },
  *run({ emit, sleep }) {
    yield* sleep(1)
    emit({ type: 'paid' })
  },
})

test('only an operator may fail an event, on every route, and the audit log names that operator', async t => {
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({
    actors: [payment],
    path,
    logger: { warn() {}, error() {} },
    authorize: (request, { role }) => {
      const caller = (request as Request).headers.get('x-caller')!
      return (caller === 'operator' || role !== 'operate') && caller
    },
  })
  t.after(() => runtime.stop().finally(remove))
  const request = (caller: string, route: string, body?: object) => {
    const headers = { 'x-caller': caller, 'content-type': 'application/json' }
    const post = body && { method: 'POST', body: JSON.stringify(body) }
    return runtime.fetch(new Request(`http://localhost${route}`, { headers, ...post }))
  }
  const group = await runtime.consumerGroup('mailer', payment)
  group.consume(() => assert.fail('the mail server is down'), { retry: { initialMs: '1h' } })
  await runtime.actor(payment, 'p-1').start()
  await untilEqual(async () => (await group.status()).retrying, 1)

  const address = '/actors/perdure:group/mailer'
  const view = Object(await (await request('mailer', address)).json())
  const { offset } = view.actor.context.pending[0]
  const event = { type: 'SYNC', failedOffset: offset, reason: 'the address is wrong' }
  for (const [verb, body] of [
    ['settle', { call: offset, as: 'failed', reason: 'give up' }],
    ['send', { event }],
    ['ask', { event }],
    ['call', { event }],
  ] as const)
    assert.equal((await request('mailer', `${address}/${verb}`, body)).status, 403, verb)

  // A consumer's report still needs no more than its own role, and is not audited.
  const report = { type: 'SYNC', generation: 0, consumer: 'c-1', results: [] }
  assert.equal((await request('mailer', `${address}/send`, { event: report })).status, 200)

  assert.equal((await request('operator', `${address}/send`, { event })).status, 200)
  await untilEqual(async () => (await group.status()).deadLettered, 1)
  const audit = Object(await (await request('operator', '/audit')).json())
  assert.deepEqual(
    audit.records.map(({ operation, caller, reason }: Record<string, string>) => [operation, caller, reason]),
    [['settle', 'operator', 'the address is wrong']],
  )
})
