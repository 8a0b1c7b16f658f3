import assert from 'node:assert/strict'
import { createRuntime } from '#runtime/index.ts'
import { readJson } from '../archives.ts'
import { testStored } from '../hosts.ts'
import { optionsOf, subscription, world } from './actors.ts'

testStored(
  '1.5',
  'one subscription is charged under its key, and the other recognizes its error',
  async host => {
    const keys: string[] = []
    world.charge = async (_name, key) => void keys.push(key)
    await using runtime = await createRuntime(optionsOf(host))
    assert.equal(await runtime.actor(subscription, 'paid').output(), 'month 2: paid')

    const declined = runtime.actor(subscription, 'declined')
    await declined.send({ type: 'CARD_REMOVED' })
    assert.equal(await declined.output(), 'month 2: CardDeclined')
    assert.deepEqual(keys, readJson(`${host.path}.seen.json`))
  },
)
