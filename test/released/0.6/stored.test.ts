/** `<path>.keys.json` has the idempotency keys that 0.6 gave the same calls on a copy of the data. */
import assert from 'node:assert/strict'
import { createRuntime } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import { readJson } from '../archives.ts'
import { testStored } from '../hosts.ts'
import {
  booking,
  claimOf,
  contract,
  LINES,
  ledger,
  optionsOf,
  payout,
  signupOf,
  text,
  world,
} from './actors.ts'

testStored('0.6', 'paused calls, sagas and patched runs continue', async host => {
  const { servers } = host
  const [signup, claim] = [signupOf('patched'), claimOf(true)]
  const keys: Record<string, string> = {}
  world.call = async (name, key) => (keys[name] = key)
  await using runtime = await createRuntime({
    actors: [payout, booking, contract, ledger, signup, claim],
    ...optionsOf(host),
  })

  await runtime.actor(payout, 'rekeyed').output()
  await runtime.actor(booking, 'open').send({ type: 'LOST' })
  await runtime.actor(booking, 'unrefunded').retry()
  for (const key of ['open', 'unrefunded']) {
    await until(() => keys[`${key} refund`])
    await runtime.actor(booking, key).send({ type: 'CLOSE' })
    assert.equal(await runtime.actor(booking, key).output(), 'undone')
  }
  await runtime.actor(signup, 'late').send({ type: 'GO' })
  assert.equal(await runtime.actor(signup, 'late').output(), 'in')
  assert.equal(keys['paused pay'], undefined, 'a paused call waits for an operator')
  await runtime.actor(payout, 'paused').settle('pay', { as: 'sameKey', reason: 'the bank has none' })
  await runtime.actor(payout, 'paused').output()
  assert.deepEqual(keys, readJson(`${host.path}.keys.json`))

  assert.equal((await runtime.actor(claim, 'c').getSnapshot())!.value, 'open')
  await runtime.actor(claim, 'c').upgrade({ begin: true })
  assert.deepEqual((await runtime.actor(claim, 'c').waitFor('checked')).context, { cents: 900, fee: 90 })
  await runtime.actor(claim, 'c').send({ type: 'NOTE' })

  await runtime.actor(contract, 'erased').erase()
  await runtime.actor(contract, 'kept').send({ type: 'SIGN' })
  const signed = await runtime.actor(contract, 'kept').output()
  assert.ok(signed.text === text && (await signed.scan.text()) === text)
  if (servers)
    assert.deepEqual(
      await runtime.actor(ledger, 'l').output(),
      Array.from({ length: LINES }, (_, at) => at),
    )
})
