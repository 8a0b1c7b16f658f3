import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { defineWorkflow, ref } from '#runtime/index.ts'
import { Outside, retryAll, runtimeFor } from '#test/support/retry-fixture.ts'

/** A subscription that has failed, and returns the first two events that it gets when it continues. */
async function failedSubscription(t: TestContext, options: { reopen?: 'failed' } = {}, limits = {}) {
  const outside = new Outside()
  const subscription = defineWorkflow({
    type: 'subscription',
    version: '1',
    types: { events: {} as { type: 'NOTE'; text: string } },
    actors: { act: outside.activity() },
    ...options,
    *run({ act, receive }) {
      yield* act('save')
      return [(yield* receive('NOTE')).text, (yield* receive('NOTE')).text]
    },
  })
  const notifier = defineWorkflow({
    type: 'notifier',
    version: '1',
    // biome-ignore lint/correctness/useYield: it only sends
    *run({ sendTo }, text: string) {
      sendTo(ref('subscription', 'ann'), { type: 'NOTE', text })
    },
  })
  const runtime = runtimeFor(t, [subscription, notifier], { limits })
  const handle = runtime.actor(subscription, 'ann')
  outside.down.add('save')
  await handle.start(undefined, { until: 'done' })
  outside.repair()
  return { runtime, handle, outside, notifier, retry: () => retryAll(runtime, subscription) }
}

const note = (text: string) => ({ type: 'NOTE' as const, text })

for (const how of ['retried', 'reset', 'started again'])
  test(`events that were only stored reach a failed actor once and in order when it is ${how}`, async t => {
    const { runtime, handle, notifier, retry } = await failedSubscription(t, { reopen: 'failed' })
    assert.equal((await handle.send(note('first'), { id: 'a' })).duplicate, false)
    assert.equal((await handle.send(note('first'), { id: 'a' })).duplicate, true)
    await assert.rejects(handle.send(note('other'), { id: 'a' }), { code: 'IdConflict' })
    await runtime.actor(notifier, 'n').start('second')
    await runtime.crash()
    assert.equal((await handle.getSnapshot())!.status, 'error')
    if (how === 'retried') await retry()
    else if (how === 'reset') await handle.reset({ toSeq: 1, reason: 'it is back', rerun: true })
    else await handle.start()
    assert.deepEqual(await handle.output(), ['first', 'second'])
    assert.equal((await handle.send(note('first'), { id: 'a' })).duplicate, true)
  })

for (const hasCrashed of [false, true])
  test(`an event that starts a failed actor again follows those that it has held${hasCrashed ? ', after a crash' : ''}`, async t => {
    const { runtime, handle } = await failedSubscription(t, { reopen: 'failed' })
    await handle.send(note('first'))
    if (hasCrashed) await runtime.crash()
    await handle.send(note('second'), { start: undefined })
    assert.deepEqual(await handle.output(), ['first', 'second'])
  })

test('the repeat of an event that has started a failed actor again also reports that it created it', async t => {
  const { runtime, handle } = await failedSubscription(t, { reopen: 'failed' })
  await handle.send(note('first'))
  const init = {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'idempotency-key': 'b' },
    body: JSON.stringify({ event: note('second'), start: { input: null } }),
  }
  for (const isRepeat of [false, true]) {
    const response = await runtime.fetch(new Request('http://localhost/actors/subscription/ann/ask', init))
    const { created, duplicate } = (await response.json()) as { created: boolean; duplicate: boolean }
    assert.deepEqual({ created, duplicate }, { created: true, duplicate: isRepeat })
  }
})

test('an event whose sender was told that it was not handled is not delivered, and its id stays free', async t => {
  const { handle, retry } = await failedSubscription(t)
  await assert.rejects(handle.ask(note('asked'), { id: 'a' }), { code: 'NotHandled', message: /has ended/ })
  await assert.rejects(handle.call(note('called'), { id: 'b' }), { code: 'NotHandled' })
  await retry()
  assert.equal((await handle.send(note('again'), { id: 'a' })).duplicate, false)
  assert.equal((await handle.send(note('once more'), { id: 'b' })).duplicate, false)
  assert.deepEqual(await handle.output(), ['again', 'once more'])
})

test('over HTTP a failed actor keeps an event on request', async t => {
  const { runtime, handle, retry } = await failedSubscription(t)
  for (const [text, query] of [
    ['told', ''],
    ['first', '?holdIfFailed=true'],
    ['second', '?holdIfFailed=true'],
  ]) {
    const init = {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(note(text!)),
    }
    assert.equal(
      (await runtime.fetch(new Request(`http://localhost/actors/subscription/ann/send${query}`, init)))
        .status,
      query === '' ? 409 : 200,
    )
  }
  await retry()
  assert.deepEqual(await handle.output(), ['first', 'second'])
})

test('a cancellation of a failed actor takes effect before a retry runs anything', async t => {
  const { runtime, handle, outside, retry } = await failedSubscription(t)
  await handle.cancel('the customer has left')
  await retry()
  assert.equal((await handle.waitFor(({ status }) => status !== 'active')).status, 'stopped')
  await runtime.advance('1m')
  assert.deepEqual(outside.done, [])
})

test('an actor that was terminated after it failed is not retried, but can be reset', async t => {
  const { handle, retry } = await failedSubscription(t)
  await handle.terminate('refunded by hand')
  assert.deepEqual(await retry(), { applied: 0, left: 0, reason: undefined })
  await assert.rejects(handle.retry({ resume: true }), /it was terminated after its end/)
  await handle.reset({ toSeq: 1, reason: 'on second thought', rerun: true })
  assert.equal((await handle.waitFor('#NOTE')).status, 'active')
})

test('beyond the limit a sender gets an error, and a message from an actor becomes a dead letter', async t => {
  const { runtime, handle, notifier } = await failedSubscription(t, {}, { heldCommandsMax: 1 })
  await handle.send(note('first'))
  await assert.rejects(handle.send(note('second')), /has failed, and has no room/)
  await runtime.actor(notifier, 'n').start('third')
  const letters = []
  for await (const { command } of runtime.deadLetters.list()) letters.push(Object(command).event)
  assert.deepEqual(letters, [note('third')])
})
