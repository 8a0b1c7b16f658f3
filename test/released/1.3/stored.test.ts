import assert from 'node:assert/strict'
import { type ConsumerGroupOptions, createRuntime, type Runtime } from '#runtime/index.ts'
import { succeed } from '#test/support/moves.ts'
import { until } from '#test/support/until.ts'
import { readJson } from '../archives.ts'
import { type Host, testStored } from '../hosts.ts'
import { flagsOf, invoice, optionsOf, world } from './actors.ts'

testStored('1.3', 'the last backup of a move continues in a new directory', async host => {
  const keys = recordKeys()
  const path = `${host.path}.moved`
  await succeed('restore', `${host.path}.backup`, path, '--move')
  await using runtime = await createRuntime(optionsOf({ path }, host.servers))
  if (!host.servers) {
    assert.equal((await runtime.stats()).paused?.reason, 'the printer is broken')
    await runtime.resume()
  }
  await assertFinishes(runtime, host, keys)
  if (host.servers) assert.deepEqual(await readPayments(runtime, 'new', 'move'), [70])
})

testStored('1.3', 'a retired original runs nothing until it is opened and resumed', async host => {
  const keys = recordKeys()
  const start = () => createRuntime(optionsOf(host))
  await assert.rejects(async () => (await start()).stop(), /retired/)
  await succeed('unretire', ...flagsOf(host))
  await using runtime = await start()
  await until(async () => (await runtime.stats()).paused)
  assert.deepEqual(keys, [])
  await runtime.resume()
  await assertFinishes(runtime, host, keys)
})

function recordKeys(): string[] {
  const keys: string[] = []
  world.call = async (_name, key) => void keys.push(key)
  return keys
}

async function assertFinishes(runtime: Runtime, { path }: Host, keys: string[]): Promise<void> {
  assert.deepEqual(await runtime.actor(invoice, 'i').output(), [30, 70])
  assert.deepEqual(keys, [readJson(`${path}.seen.json`).print])
  assert.deepEqual(await readPayments(runtime, 'books'), [30, 70])
}

async function readPayments(runtime: Runtime, name: string, from?: ConsumerGroupOptions['from']) {
  const amounts: number[] = []
  const group = await runtime.consumerGroup(name, invoice, { from })
  group.consume(({ event }) => void amounts.push(event.amount))
  await until(() => amounts.includes(70) || undefined)
  return amounts
}
