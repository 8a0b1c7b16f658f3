/** A call that the model repeats after a failure gets the idempotency key of the failed call. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tool } from 'ai'
import { createMachine } from 'xstate'
import { z } from 'zod'
import { callsTools, modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { noteFailedCall, takeKeyOfFailedCall } from '#machines/agent/failed-calls.ts'
import { defineAgent, eventTools } from '#machines/agent/index.ts'
import type { AgentData } from '#machines/agent/state.ts'
import { defineMachine } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'
import { until } from '#test/support/until.ts'

const voucher = (amount: number) => ['voucher', { amount }] as const

/** Each run pays. Then its reply is lost, never comes, or arrives, as the outcomes say. */
function gateway(...outcomes: ('lost' | 'hangs')[]) {
  const keys: string[] = []
  const execute = async (_: unknown, { toolCallId }: { toolCallId: string }) => {
    const outcome = outcomes[keys.push(toolCallId) - 1]
    if (outcome === 'lost') throw new Error('socket hang up')
    return outcome === 'hangs' ? new Promise<string>(() => {}) : 'paid'
  }
  const pay = tool({ inputSchema: z.object({ amount: z.number() }), execute })
  return {
    tools: { voucher: pay, refund: pay },
    /** For each run, the number of the first run with its key. */
    firstRuns: () => keys.map(key => keys.indexOf(key)),
    hasRun: (count: number) => until(() => keys[count - 1]),
  }
}

test('each failed call passes its key to one equal call, oldest first, also in a later answer', async () => {
  const { tools, firstRuns } = gateway('lost', 'lost')
  const script = [
    callsTools(voucher(5), voucher(5)),
    says('That has failed'),
    callsTools(voucher(6), ['refund', { amount: 5 }], voucher(5), voucher(5), voucher(5)),
    says('Done'),
  ]
  await using chat = await agentFixture(script, () => ({ tools, toolCallConcurrency: 1 }))
  for (const message of ['Two vouchers', 'Try again']) await chat.say(message)
  assert.deepEqual(firstRuns(), [0, 1, 2, 3, 0, 1, 6])
})

test('the key outlasts a stop, a second failure and a crash', async () => {
  const { tools, firstRuns, hasRun } = gateway('hangs', 'lost', 'hangs')
  const script = [...Array(3).fill(callsTools(voucher(5))), says('Done')]
  await using chat = await agentFixture(script, () => ({ tools }))
  await chat.actor.send({ type: 'MESSAGE', message: 'A voucher' })
  await hasRun(1)
  await chat.actor.ask({ type: 'STOP' })
  await chat.actor.send({ type: 'MESSAGE', message: 'Try again' })
  await hasRun(3)
  await chat.runtime.crash()
  await chat.actor.waitFor('idle')
  assert.deepEqual(firstRuns(), [0, 0, 0, 0])
})

test('an agent remembers only its newest 256 failed calls', () => {
  const data = { answer: { id: 'first', steps: [] } } as unknown as AgentData
  const callOf = (input: number) => ({ toolName: 'voucher', input })
  for (let amount = 0; amount <= 256; amount++) noteFailedCall(data, callOf(amount), `key-${amount}`)
  data.answer!.steps = [[0, 0]]
  const keys = [0, 1].map(amount => takeKeyOfFailedCall(data, callOf(amount)))
  assert.deepEqual(keys, [undefined, 'key-1'])
})

test('a call that a reset has reopened passes on its new key', async () => {
  const { tools, firstRuns, hasRun } = gateway('hangs', 'lost')
  const script = [callsTools(voucher(5)), callsTools(voucher(5)), says('Done')]
  await using chat = await agentFixture(script, () => ({ tools }))
  await chat.actor.send({ type: 'MESSAGE', message: 'A voucher' })
  await hasRun(1)
  const toSeq = (await chat.actor.getSnapshot())!.seq
  await chat.actor.ask({ type: 'STOP' })
  await chat.actor.reset({ toSeq, rerun: true, reason: 'the voucher has not arrived' })
  await hasRun(3)
  await chat.actor.waitFor('idle')
  assert.deepEqual(firstRuns(), [0, 1, 1])
})

test("a call that a reset has reopened leaves another failed call's key for its repetition", async () => {
  const { tools, firstRuns, hasRun } = gateway('lost', 'lost', 'hangs')
  const script = [...Array(2).fill(callsTools(voucher(5), voucher(5))), callsTools(voucher(5)), says('Done')]
  await using chat = await agentFixture(script, () => ({ tools, toolCallConcurrency: 1 }))
  await chat.actor.send({ type: 'MESSAGE', message: 'Two vouchers' })
  await hasRun(3)
  const toSeq = (await chat.actor.getSnapshot())!.seq
  await chat.actor.ask({ type: 'STOP' })
  await chat.actor.reset({ toSeq, rerun: true, reason: 'the voucher has not arrived' })
  await hasRun(6)
  await chat.actor.waitFor('idle')
  assert.deepEqual(firstRuns(), [0, 1, 0, 3, 4, 1])
})

test('an event that its actor has not accepted is sent under a new id', async () => {
  const states = {
    sent: { on: { ARRIVE: 'arrived' } },
    arrived: { on: { RETURN: 'returned' } },
    returned: {},
  }
  const parcel = defineMachine({
    version: '1',
    machine: createMachine({ id: 'parcel', initial: 'sent', states }),
  })
  const target = () => chat.runtime.actor(parcel, 'p')
  // The tool is offered although the parcel cannot take its event yet, as it is after a race.
  const { execute } = eventTools((): never => target() as never, { RETURN: {} } as never).RETURN!
  const tools = { RETURN: { inputSchema: z.object({}), execute } } as never
  const answer = [callsTools(['RETURN', {}]), says('Done')]
  await using chat = await agentFixture([...answer, ...answer], () => ({ tools }), { others: [parcel] })
  await target().start()
  await chat.say('Return it')
  await target().ask({ type: 'ARRIVE' })
  await chat.say('And now?')
  assert.equal((await target().getSnapshot())?.value, 'returned')
})

test('a step of format 12, which a replay may take, remembers nothing', async t => {
  const { tools, firstRuns } = gateway('lost')
  await using server = await startModelServer([callsTools(voucher(5)), callsTools(voucher(5)), says('Done')])
  const clerk = defineAgent({ type: 'clerk', version: '1', model: modelAt(server.url), tools })
  const runtime = new VirtualTimeRuntime({ actors: [clerk], format: () => 12 })
  t.after(() => runtime.stop())
  await runtime.actor(clerk, 'c').ask({ type: 'MESSAGE', message: 'A voucher' }, { until: 'idle' })
  assert.deepEqual(firstRuns(), [0, 1])
})
