import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { defineWorkflow } from '#runtime/index.ts'
import { Outside, retryAll, runtimeFor } from '#test/support/retry-fixture.ts'

/** Has paid bob, and failed at cy. Then the list in its code is changed. */
async function payoutWithList(t: TestContext, changed: string[], { continuesAsNew = false } = {}) {
  const outside = new Outside()
  let partners = ['bob', 'cy']
  const payout = defineWorkflow({
    type: 'payout',
    version: '1',
    actors: { pay: outside.activity() },
    *run({ pay, continueAsNew, emit }, isLate: boolean) {
      if (isLate) throw new Error('given up')
      if (!continuesAsNew) emit({ type: 'PAYING', partners } as never)
      try {
        for (const partner of partners) yield* pay(partner)
      } catch (error) {
        if (continuesAsNew) yield* continueAsNew(true)
        throw error
      }
    },
  })
  const runtime = runtimeFor(t, [payout], { isCodeChanged: true })
  const handle = runtime.actor(payout, 'may')
  outside.down.add('cy')
  await handle.start(false, { until: 'done' })
  outside.repair()
  partners = changed
  await runtime.crash()
  return { handle, outside, retry: () => retryAll(runtime, payout) }
}

for (const continuesAsNew of [false, true])
  test(`a recorded result is not given to another call by a reset or a fork${continuesAsNew ? ' of an earlier run' : ''}`, async t => {
    const { handle, outside } = await payoutWithList(t, ['ann', 'bob', 'cy'], { continuesAsNew })
    const refusal = /now gives the finished step 'pay' another input/
    await assert.rejects(handle.reset({ toSeq: 2, reason: 'a test', rerun: true }), refusal)
    await assert.rejects(handle.fork('copy', { atSeq: 2, rerun: true }), refusal)
    assert.deepEqual(outside.done, ['bob'])
  })

test('a retry runs a corrected call under a new key', async t => {
  const { handle, outside, retry } = await payoutWithList(t, ['bob', 'Cy'])
  assert.equal((await retry()).applied, 1)
  await handle.output()
  assert.deepEqual(outside.done, ['Cy', 'bob'])
  assert.notEqual(outside.keysOf('Cy')[0], outside.keysOf('cy')[0])
})

for (const changedInput of ['stop', 'warn'] as const)
  test(`a step that was inserted does not get the result of a later one, with changedInput '${changedInput}'`, async t => {
    const outside = new Outside()
    let isAudited = false
    const payout = defineWorkflow({
      type: 'payout',
      version: '1',
      changedInput,
      actors: { pay: outside.activity(), audit: outside.activity() },
      *run({ pay, audit }) {
        if (isAudited) yield* audit('audit')
        for (const partner of ['bob', 'cy']) yield* pay(partner)
      },
    })
    const runtime = runtimeFor(t, [payout], { isCodeChanged: true })
    const handle = runtime.actor(payout, 'may')
    outside.down.add('cy')
    await handle.start(undefined, { until: 'done' })
    outside.repair()
    isAudited = true
    await runtime.crash()
    assert.match(
      (await retryAll(runtime, payout)).reason!,
      /that step is new|result of 'pay' to another call/,
    )
    if (changedInput === 'stop')
      await assert.rejects(handle.reset({ toSeq: 2, reason: 'a test', rerun: true }), /that step is new/)
    assert.deepEqual(outside.done, ['bob'])
  })

test('a change that leaves the inputs of steps alone does not prevent a retry', async t => {
  const { handle, outside, retry } = await payoutWithList(t, ['bob', 'cy', 'dan'])
  assert.equal((await retry()).applied, 1)
  await handle.output()
  assert.deepEqual(outside.done, ['bob', 'cy', 'dan'])
})
