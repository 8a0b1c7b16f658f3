import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { engineFixture } from '#test/support/engine-fixture.js'
import { account } from '#test/support/paying-accounts.js'

async function openBank(t: TestContext) {
  const warned: string[] = []
  const warn = (fields: object, message: string) => {
    if (/each other.*timeoutMs/.test(message) && 'actor' in fields) warned.push(String(fields.actor))
  }
  const rt = await engineFixture([account], {}, { warn, error() {} })
  t.after(() => rt.stop())
  return { rt, warned, pay: (from: string, to: string) => rt.actor(account, from).send({ type: 'PAY', to }) }
}

for (const crashes of [false, true])
  test(`each caller in a cycle is reported once after 15 minutes${crashes ? ', across a crash' : ''}`, async t => {
    const { rt, warned, pay } = await openBank(t)
    await Promise.all([pay('a', 'b'), pay('b', 'c'), pay('c', 'a')])
    await rt.advance('14m')
    if (crashes) await rt.crash()
    assert.deepEqual(warned, [])
    await rt.advance('2m')
    assert.deepEqual(warned.toSorted(), ['account/a', 'account/b', 'account/c'])
    await pay('a', 'd')
    await rt.advance('3d')
    assert.equal(warned.length, 3)
  })

test('long calls are reported only when a later call closes a cycle', async t => {
  const { rt, warned, pay } = await openBank(t)
  for (let index = 0; index < 50; index++) await pay(`payer-${index}`, `payee-${index}`)
  await rt.advance('3d')
  assert.deepEqual(warned, [])
  await pay('payee-7', 'payer-7')
  await rt.advance('16m')
  assert.deepEqual(warned.toSorted(), ['account/payee-7', 'account/payer-7'])
})

test('a cycle that a cancellation has ended is not reported', async t => {
  const { rt, warned, pay } = await openBank(t)
  await Promise.all([pay('a', 'b'), pay('b', 'a')])
  await rt.advance('10m')
  await rt.actor(account, 'a').cancel('it waits in a cycle')
  await rt.advance('1h')
  assert.equal((await rt.actor(account, 'b').getSnapshot())?.status, 'error')
  assert.deepEqual(warned, [])
})
