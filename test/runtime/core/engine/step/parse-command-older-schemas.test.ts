import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyStateMachine, createMachine } from 'xstate'
import { z } from 'zod'
import { defineMachine, defineStore } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { flakyCharge } from '#test/support/edited-code.ts'

const store = {
  context: { balance: 100 },
  on: {
    withdraw: ({ balance }: { balance: number }, _: { amount?: number; cents?: number }) => ({
      balance: balance - 1,
    }),
  },
}
const positive = z.looseObject({ amount: z.number().positive() })
const OLDER = { synchronous: positive, asynchronous: positive.refine(async () => true) }

for (const [kind, withdraw] of Object.entries(OLDER))
  test(`an event for an older actor must pass its own ${kind} schema, and the newest one`, async () => {
    const v1 = defineStore({ type: 'wallet', version: '1', store, schemas: { events: { withdraw } } })
    const schemas = { events: { withdraw: z.looseObject({ cents: z.number() }) } }
    const v2 = defineStore({ type: 'wallet', version: '2', previous: [v1], store, schemas })
    await using runtime = await createTestRuntime({ actors: [v1] })
    await runtime.actor(v1, 'old').start()
    await runtime.deploy({ actors: [v2] })
    const [old, recent] = [runtime.actor(v2, 'old'), runtime.actor(v2, 'recent')]
    await recent.start()

    await recent.send({ type: 'withdraw', cents: 5 })
    await assert.rejects(old.send({ type: 'withdraw', cents: 5 }), /to match its schema in version 1.*amount/)
    await assert.rejects(old.send({ type: 'withdraw', amount: 5 }), /to match its schema.*cents/)
    await old.send({ type: 'withdraw', amount: 5, cents: 5 })
    for (const handle of [old, recent]) assert.equal((await handle.getSnapshot())?.context.balance, 99)
  })

test("an older actor's deferred event is not checked again when it is delivered", async () => {
  const states = {
    charging: { invoke: { src: 'charge', onDone: 'open' } },
    open: { on: { withdraw: 'closed' } },
    closed: {},
  }
  const machine: AnyStateMachine = createMachine({ id: 'wallet', initial: 'charging', states } as never, {
    actors: { charge: flakyCharge() },
  })
  const versionWith = (version: string, withdraw: z.ZodType, more = {}) =>
    defineMachine({
      machine,
      version,
      defer: ['withdraw'],
      schemas: { events: { withdraw } } as never,
      ...more,
    })
  const v1 = versionWith('1', OLDER.asynchronous)
  const v2 = versionWith('2', positive, { previous: [v1] })
  await using runtime = await createTestRuntime({ actors: [v1] })
  await runtime.actor(v1, 'old').start(undefined)
  await runtime.actor(v1, 'old').send({ type: 'withdraw', amount: 5 })
  await runtime.deploy({ actors: [v2] })
  await runtime.advance('1h')
  assert.equal((await runtime.actor(v2, 'old').getSnapshot())?.value, 'closed')
})
