import assert from 'node:assert/strict'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { until } from '#test/support/until.ts'
import { readJson } from '../archives.ts'
import { testStored } from '../hosts.ts'
import { CORRECT_DATE, DAY, invoice, optionsOf, subscription, support, WRONG_DATE, world } from './actors.ts'

testStored('1.6', 'the work that uses format 12 is finished', async host => {
  const keys: string[] = []
  let refunds = 0
  world.charge = async key => void keys.push(key)
  world.refund = async () => `refund ${++refunds}`
  await using runtime = await createRuntime(optionsOf(host))

  await assertInvoiceIsPaid(runtime)
  assert.deepEqual(keys, readJson(`${host.path}.seen.json`))
  await assertChatGoesOn(runtime)
  assert.equal(refunds, 0)

  const timersOf = async (actor: string) => {
    const { stdout } = await perdure(undefined, 'get', actor, '--path', host.path, '--json')
    return JSON.parse(stdout)
      .timers.map((timer: { dueAt: number }) => timer.dueAt)
      .sort()
  }
  assert.deepEqual(await timersOf('subscription/ann'), [WRONG_DATE - DAY, CORRECT_DATE])
  assert.deepEqual(await timersOf('trial/bob'), [WRONG_DATE, CORRECT_DATE])
  assert.equal((await timersOf('support/idle')).length, 1)
  const batch = await runtime.batch('repair', subscription, { version: '1' }, { upgrade: true })
  const { applied } = await batch.output()
  const { notes } = (await batch.getSnapshot())!.context
  assert.deepEqual([applied, notes?.map(({ actors }) => actors)], [1, [1]])
})

async function assertInvoiceIsPaid(runtime: Runtime): Promise<void> {
  const paid = runtime.actor(invoice, 'i-1')
  assert.equal(await paid.output(), 'paid')
  const calls = []
  for await (const entry of paid.history()) calls.push(...(entry.calls ?? []))
  const [signIn, render, charge] = calls
  assert.deepEqual([signIn?.input, signIn?.isInputWithheld], [undefined, true])
  assert.ok(render?.input === undefined && render!.omittedInputBytes! >= 5_000)
  assert.equal(charge?.input, 900)

  const changes: number[] = []
  const table = await runtime.consumerGroup('table', invoice, { events: ['$changed'] })
  const consumer = table.consume(({ seq }) => void changes.push(seq), { local: true })
  const { seq: last } = (await paid.getSnapshot())!
  await until(() => changes.includes(last) || undefined)
  await consumer.stop()
  assert.deepEqual([changes[0], changes], [1, changes.toSorted()])
}

async function assertChatGoesOn(runtime: Runtime): Promise<void> {
  const { context } = await runtime.actor(support, 'busy').waitFor('idle')
  const transcript = JSON.stringify(context.messages)
  assert.match(transcript, /may have taken effect.*I mean o-2/)
  assert.match(transcript, /The staff will check/)
}
