/** What `why`, `problems` and `timeline` say of a machine that is suspended by a result that could not be stored. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pino } from 'pino'
import { assign, setup } from 'xstate'
import { activity, createRuntime, defineMachine, defineStore, sends } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import { perdure } from './in-process.ts'

const till = defineStore({
  type: 'till',
  version: '1',
  create: () => undefined,
  store: { context: {}, on: { paid: () => ({}) } },
})

test('the commands ask for a retry, and show the held result as an attempt that has succeeded', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-cli-suspended-'))
  t.after(() => rmSync(path, { recursive: true, maxRetries: 20 }))
  let result: object = { id: 'ch-1', save() {} }
  const charge = activity(async () => result as { id: string })
  const machine = setup({ actors: { charge, tell: sends(till) } }).createMachine({
    id: 'order',
    initial: 'charging',
    states: {
      charging: {
        invoke: {
          src: 'charge',
          onDone: { target: 'telling', actions: assign({ id: ({ event }) => event.output.id }) },
        },
      },
      telling: { invoke: { src: 'tell', input: { key: 't', event: { type: 'paid' } }, onDone: 'paid' } },
      paid: { type: 'final' },
    },
  })
  const order = defineMachine({ machine, version: '1' })
  await using runtime = await createRuntime({
    actors: [order, till],
    path,
    logger: pino({ level: 'silent' }),
  })
  const printed = async (...args: string[]) => (await perdure(path, ...args)).stdout
  await runtime.actor(order, 'o').start(undefined)
  const id = await until(async () => /^suspended-\S+/m.exec(await printed('problems'))?.[0])

  assert.match(await printed('why', 'order/o'), /could not be stored.* an operator retries it/)
  assert.match(await printed('problems'), /needs a retry after its activity is fixed/)
  assert.match(await printed('problems', 'show', id), /^remedy .*retry the actor/m)
  assert.match(await printed('timeline', 'order/o'), /attempt 1 +done/)

  result = { id: 'ch-1' }
  await printed('retry', 'order/o')
  await runtime.actor(order, 'o').waitFor('paid')
  const timeline = await printed('timeline', 'order/o')
  assert.doesNotMatch(timeline, / lost|"stack"/)
  assert.match(timeline, / suspend .*could not be stored/)
  assert.match(timeline, / send +tell +done/)
})
