/** Settings and fields of the AI SDK that an agent has to apply itself, or to warn of. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { generateText, isStepCount, type LanguageModel, tool, toolSearch, wrapLanguageModel } from 'ai'
import { z } from 'zod'
import { callsTools, says, startModelServer } from '#examples/agents/model-server.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { NonRetryableError } from '#runtime/index.ts'
import { agentFixture, type TestSettings } from '#test/support/agent-fixture.ts'
import { routeFixture } from '#test/support/chat-route.ts'
import { engineFixture, listeningLogger } from '#test/support/engine-fixture.ts'
import { FORMATS } from '#test/support/provider-formats.ts'

const inputSchema = z.object({})
const read = tool({ inputSchema, execute: async () => 'nothing' })

const ownSummary: TestSettings['summarize'] = ({ messages, model, providerOptions, telemetry }) =>
  generateText({ model, providerOptions, telemetry, prompt: `Summarize ${JSON.stringify(messages)}` })

for (const [summarize, telemetry] of [
  [true, 'telemetry'],
  [true, 'experimental_telemetry'],
  [ownSummary, 'telemetry'],
] as const)
  test(`${summarize === true ? 'the' : "a user's"} summary keeps the settings that protect data, with ${telemetry}`, async () => {
    const requests: Record<string, unknown>[] = []
    await using server = await startModelServer(request => response => {
      const id = `${requests.push({ ...request })}`
      const { body } = FORMATS.openai.response([{ type: 'text', id, text: 'Noted. '.repeat(80) }], id)
      response.end(JSON.stringify(body))
    })
    const traced: unknown[] = []
    const openai = { store: false, conversation: 'conv_1', parallelToolCalls: false, instructions: 'Be kind' }
    const agent = defineAgent({
      type: 'agent',
      version: '1',
      model: FORMATS.openai.model(server.url),
      stream: false,
      summarize,
      historyTokens: 400,
      providerOptions: { openai },
      [telemetry]: {
        recordInputs: false,
        integrations: {
          onStart: (event: { recordInputs?: boolean }) => void traced.push(event.recordInputs),
        },
      },
      onWarning() {},
    })
    await using rt = await engineFixture([agent])
    for (let turn = 0; turn < 5; turn++)
      await rt.actor(agent, 'c').ask({ type: 'MESSAGE', message: `Account ${turn}` }, { until: 'idle' })

    const summaries = requests.filter(request => JSON.stringify(request).includes('Summarize'))
    assert.ok(summaries.length > 0)
    for (const { store, conversation, parallel_tool_calls, instructions } of summaries)
      assert.deepEqual(
        [store, conversation, parallel_tool_calls, instructions],
        [false, undefined, undefined, undefined],
      )
    assert.deepEqual(traced, Array(requests.length).fill(false))
  })

for (const origin of ['prepareCall', 'a middleware'])
  test(`a NonRetryableError from ${origin} ends the answer at once`, async () => {
    let attempts = 0
    const refuse = (): never => {
      attempts++
      throw new NonRetryableError('the quota is used up')
    }
    const guarded = (model: LanguageModel) =>
      wrapLanguageModel({ model: model as never, middleware: { transformParams: refuse } })
    await using w = await agentFixture([], model =>
      origin === 'prepareCall' ? { prepareCall: refuse } : ({ model: guarded(model) } as TestSettings),
    )
    const { error } = await w.say('Hello')
    assert.deepEqual([error?.message, attempts], ['the quota is used up', 1])
  })

for (const [stopWhen, count] of [
  [undefined, 1],
  [isStepCount(20), 0],
] as const)
  test(`${stopWhen ? 'a chosen' : 'the default'} limit of steps gives ${count} warnings`, async () => {
    const logger = listeningLogger()
    const warned: unknown[] = []
    const onWarning: TestSettings['onWarning'] = ({ warnings }) => void warned.push(...warnings)
    await using w = await agentFixture(
      Array(21).fill(callsTools(['read', {}])),
      () => ({ tools: { read }, stream: false, stopWhen, onWarning }),
      { logger },
    )
    await w.say('Find it')
    assert.equal(w.server.prompts.length, 20)
    assert.equal(
      logger.logged.filter(line => /default limit of 20 steps: set stopWhen/.test(line)).length,
      count,
    )
    assert.equal(warned.length, count)
  })

test('a tool that a search has found stays for the next answer', async () => {
  const track = tool({
    description: 'Tracks a parcel',
    deferLoading: true,
    inputSchema,
    execute: async () => 'in Oslo',
  })
  await using w = await agentFixture(
    [
      callsTools(['search', { query: 'parcel' }]),
      says('I can.'),
      callsTools(['track', {}]),
      says('In Oslo.'),
    ],
    () => ({ tools: { search: toolSearch(), track } }),
  )
  await w.say('Can you track parcels?')
  await w.runtime.crash()
  await w.say('Then track mine')
  assert.equal(w.server.prompts[3]!.at(-1)!.content, 'in Oslo')
})

test('a field that an agent cannot honor is named in one warning', async () => {
  const logger = listeningLogger()
  const slow = { ...read, providerOptions: { anthropic: { async: true } } }
  await using w = await agentFixture(
    [callsTools(['read', {}]), says('Done.')],
    () => ({
      tools: { read, slow },
      prepareStep: () => ({ experimental_sandbox: {} as never, temperature: 0 }),
    }),
    { logger },
  )
  await w.say('Run it')
  assert.deepEqual(
    logger.logged.map(line => line.split(' is not supported')[0]),
    ["providerOptions.anthropic.async of the tool 'slow'", "experimental_sandbox of prepareStep's result"],
  )
})

for (const [output, problem] of [
  [null, 'throws'],
  [{ secret: 'hidden' }, 'returns no valid output'],
] as const)
  test(`a chat goes on if toModelOutput ${problem}`, async () => {
    const logger = listeningLogger()
    const locate = tool({
      inputSchema,
      outputSchema: z.object({ city: z.string() }),
      toModelOutput: ({ output }) => ({ type: 'text', value: output.city }),
    })
    await using w = await agentFixture(
      [callsTools(['locate', {}]), says('Which city?'), says('Thanks.')],
      () => ({ tools: { locate } }),
      { logger },
    )
    const { toolCallId } = (await w.say('Where is the shop?', '#waiting')).waiting[0]!
    await w.actor.ask({ type: 'TOOL_OUTPUT', toolCallId, output }, { until: 'idle' })
    assert.equal((await w.say('Oslo')).error, undefined)
    assert.match(
      w.server.prompts[2]![2]!.content!,
      /^\(This call has returned, but its result cannot be read/,
    )
    assert.deepEqual(logger.logged, [
      'toModelOutput has failed, so the model is told that the result cannot be read',
    ])
  })

test('the model is told that a tool has run, although its result cannot be converted', async () => {
  const toModelOutput = () => assert.fail('no receipt')
  const pay = tool({ inputSchema, execute: () => 'paid', toModelOutput })
  await using chat = await routeFixture([callsTools(['pay', {}]), says('Paid.')], { tools: { pay } }, {})
  await chat.say('Pay')
  assert.match(chat.sent().at(-1)!, /the tool has run, but its result cannot be read.*no receipt/)
})

test('a page gets the digits of a bigint in a result that toModelOutput converts', async () => {
  const count = tool({
    inputSchema,
    execute: () => ({ orders: 12n }),
    toModelOutput: ({ output }) => ({ type: 'text', value: `${output.orders} orders` }),
  })
  await using chat = await routeFixture(
    [callsTools(['count', {}]), says('12.')],
    { tools: { count } },
    { publicTools: ['count'] },
  )
  const page = await chat.page()
  await page.sendMessage({ text: 'How many?' })
  for (const messages of [page.messages, await chat.stored()])
    assert.match(JSON.stringify(messages), /"output":{"orders":"12"}/)
})
