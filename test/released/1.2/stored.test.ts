import assert from 'node:assert/strict'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { until } from '#test/support/until.ts'
import { readJson } from '../archives.ts'
import { type Host, testStored } from '../hosts.ts'
import { audit, EXTRA, optionsOf, payout, room, table, waiter, world } from './actors.ts'

testStored('1.2', 'equal payments, double clicks and interrupted calls continue', async host => {
  // As at a provider, a call that is repeated under its key counts once.
  const calls = new Map<string, string>()
  const listCalls = (prefix: string) => [...calls.values()].filter(name => name.startsWith(prefix))
  let answer = () => {}
  const answered = new Promise<void>(resolve => {
    answer = resolve
  })
  world.call = (name, key) => {
    calls.set(key, name)
    return answered
  }
  await using runtime = await createRuntime(optionsOf(host))

  const guest = runtime.actor(room, 'room')
  const repeat = await guest.send(EXTRA, { id: 'second' })
  for (const id of ['third', 'fourth']) await guest.send(EXTRA, { id })
  answer()
  assert.deepEqual([repeat.duplicate, repeat.held], [true, true])
  await until(() => listCalls('room extra')[3])

  await until(() => listCalls('table extra')[0])
  await retryDoubleClicks(runtime, host)
  await until(() => listCalls('table extra')[1])

  await runtime.actor(payout, 'card').output()
  const bank = runtime.actor(payout, 'bank')
  const paused = await until(async () => (await bank.pending()).find(call => call.state === 'paused'))
  assert.deepEqual(listCalls('bank'), [])
  await bank.settle(paused.id, { as: 'sameKey', reason: 'the bank has no such transfer' })
  await bank.output()

  for (const key of ['suspended', 'open']) await runtime.actor(audit, key).output()
  assert.deepEqual(listCalls('suspended'), ['suspended report'])
  assert.deepEqual(listCalls('open'), ['open fee', 'open sample', 'open report'])

  const kitchen = await runtime.consumerGroup('kitchen', waiter)
  kitchen.consume(({ event, idempotencyKey }) => world.call(`course ${event.course}`, idempotencyKey))
  await until(() => listCalls('course 3')[0])
  assert.deepEqual(listCalls('course'), ['course 2', 'course 3'])

  await runtime.stop()
  assert.deepEqual([listCalls('room extra').length, listCalls('table extra').length], [4, 2])
  for (const [name, key] of Object.entries(readJson(`${host.path}.seen.json`)))
    assert.equal(calls.get(key), name)
})

/** A retry of all dead letters pays no double click, and the retry of a single one does. */
async function retryDoubleClicks(runtime: Runtime, { path, servers }: Host): Promise<void> {
  const retry = (which: string) =>
    servers
      ? perdure(undefined, 'dead', 'retry', which, '--nats', servers)
      : perdure(path, 'dead', 'retry', which)
  await runtime.actor(table, 'table').waitFor('open')
  const all = await retry('--all')
  assert.equal(all.code, 1, all.stdout)
  const letters = []
  for await (const letter of runtime.deadLetters.list()) letters.push(letter)
  assert.deepEqual(
    letters.map(({ error }) => error.name),
    ['DoubleClick', 'DoubleClick'],
  )
  const one = await retry(letters[0]!.id)
  assert.equal(one.code, 0, one.stderr)
}
