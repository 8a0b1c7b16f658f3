import assert from 'node:assert/strict'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import { untilEqual } from '#test/support/until.ts'
import { readJson } from '../archives.ts'
import { testStored } from '../hosts.ts'
import { optionsOf, order, payment, support, world } from './actors.ts'

type Seen = Record<string, string>

testStored('2.0', 'stopped workflows, calls in doubt and events that had to wait go on', async host => {
  const seen = readJson(`${host.path}.seen.json`)
  const calls: [name: string, idempotencyKey: string][] = []
  world.call = async (name, idempotencyKey) => void calls.push([name, idempotencyKey])
  await using runtime = await createRuntime(optionsOf(host))
  await assertOrdersEnd(runtime, seen)
  await assertPaymentsGoOn(runtime, seen)
  await runtime.actor(support, 'c').ask({ type: 'MESSAGE', message: 'call-2' }, { until: 'idle' })

  const repeated = ['chat refund', 'held refund', 'late charge']
  assert.deepEqual(calls.map(([name]) => name).sort(), [...repeated, 'draining refund', 'held mail'].sort())
  for (const name of repeated) assert.equal(Object.fromEntries(calls)[name], seen[name], name)

  const problems = await runtime.problems()
  assert.ok(problems.some(({ activity }) => activity === '(unbegun)'))
  assert.match(JSON.stringify(problems.filter(({ kind }) => kind === 'inDoubt')), /payment/)
})

async function assertOrdersEnd(runtime: Runtime, seen: Seen): Promise<void> {
  const halted = runtime.actor(order, 'halted')
  await halted.send({ type: 'GO' })
  assert.equal(await halted.output(), `${seen['order token']} declined`)
  await assert.rejects(runtime.actor(order, 'held').output(), /sold out/)
  assert.equal((await runtime.actor(order, 'draining').waitFor('done')).status, 'stopped')

  const paused = runtime.actor(order, 'paused')
  const [payout] = await paused.pending()
  assert.deepEqual([payout?.state, payout?.idempotencyKey], ['paused', seen['paused payout']])
  await paused.settle('payout', { as: 'done', reason: 'the bank has it' })
  assert.equal(await paused.output(), 'done')
}

async function assertPaymentsGoOn(runtime: Runtime, seen: Seen): Promise<void> {
  await runtime.actor(payment, 'late').waitFor('confirmed')

  const unconfirmed = runtime.actor(payment, 'unconfirmed')
  assert.equal((await unconfirmed.getSnapshot({ atSeq: 1 }))?.context.token, seen['payment token'])
  await unconfirmed.send({ type: 'CONFIRM' })
  const [letter, ...others] = await Array.fromAsync(runtime.deadLetters.list())
  assert.deepEqual([letter?.event, others], ['SHIP', []])
  await runtime.deadLetters.retry(letter!.id)
  await untilEqual(async () => (await unconfirmed.getSnapshot())?.value, 'closed')

  await assert.rejects(runtime.actor(payment, 'erased').start('erased', { id: 'start of erased' }), {
    code: 'AlreadyExists',
  })
}
