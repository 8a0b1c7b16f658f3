/** What programs rely on when they give `sends`, `asks` and `defineAgent` no options. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MockLanguageModelV4 } from 'ai/test'
import { asks, defineStore, defineWorkflow, sends } from 'perdure'
import { defineAgent } from 'perdure/agents'
import { createTestRuntime } from 'perdure/testing'

let hasBug = true
const storeOf = (type: string, options: { onBug?: 'wait'; unhandled?: 'record' } = {}) =>
  defineStore({
    type,
    version: '1',
    create: () => undefined,
    ...options,
    selectors: { total: ({ context }) => context.total },
    store: {
      context: { total: 0 },
      on: {
        ADD: ({ total }) => {
          if (hasBug) throw new TypeError('a typo')
          return { total: total + 1 }
        },
      },
    },
  })
const [patient, plain, lenient] = [
  storeOf('patient', { onBug: 'wait' }),
  storeOf('plain'),
  storeOf('lenient', { unhandled: 'record' }),
]
const asker = defineWorkflow({
  type: 'asker',
  version: '1',
  actors: {
    patient: asks(patient, 'total'),
    plain: asks(plain, 'total'),
    hasty: asks(patient, 'total', { timeoutMs: '30s' }),
  },
  *run(tools, whom: 'patient' | 'plain' | 'hasty') {
    try {
      return yield* tools[whom]({ key: whom, event: { type: 'ADD' } })
    } catch (error) {
      return (error as { code: string }).code
    }
  },
})
const once = defineWorkflow({
  type: 'once',
  version: '1',
  types: { events: {} as { type: 'GO' } },
  *run({ receive }, name: string) {
    yield* receive('GO')
    return name
  },
})
const sender = defineWorkflow({
  type: 'sender',
  version: '1',
  actors: {
    tell: sends(once),
    tellPlain: sends<{ type: 'MISSPELLED' }>('plain'),
    tellLenient: sends<{ type: 'MISSPELLED' }>('lenient'),
  },
  *run({ tell, tellPlain, tellLenient, sleep }) {
    yield* tell({ key: 'missing', event: { type: 'GO' } })
    yield* tell({ key: 'started', start: 'ann', event: { type: 'GO' } })
    yield* sleep('1s')
    yield* tell({ key: 'started', event: { type: 'GO' } })
    yield* tellPlain({ key: 'p', event: { type: 'MISSPELLED' } })
    yield* tellLenient({ key: 'l', event: { type: 'MISSPELLED' } })
    return 'went on'
  },
})
const model = new MockLanguageModelV4({
  doGenerate: async () => ({
    content: [{ type: 'text', text: 'hello' }],
    finishReason: { unified: 'stop', raw: undefined },
    warnings: [],
    usage: {
      inputTokens: { total: 2, noCache: 2, cacheRead: 0, cacheWrite: 0 },
      outputTokens: { total: 1, text: 1, reasoning: 0 },
    },
  }),
})
const [silent, emitting] = [
  defineAgent({ type: 'silent', version: '1', model }),
  defineAgent({ type: 'emitting', version: '1', model, emitAnswers: true }),
]

test('messages, asks and agents have the defaults of 0.7', async () => {
  await using runtime = await createTestRuntime({
    actors: [patient, plain, lenient, asker, once, sender, silent, emitting],
    logger: { warn() {}, error() {} },
  })
  const answered: string[] = []
  for (const agent of [silent, emitting]) {
    const group = await runtime.consumerGroup(`of-${agent.type}`, agent, { events: ['answered'] })
    group.consume(async () => {
      answered.push(agent.type)
    })
    await runtime.actor(agent, 'a').start({ prompt: 'hi' })
  }
  for (const whom of ['patient', 'plain', 'hasty'] as const) await runtime.actor(asker, whom).start(whom)
  await runtime.actor(sender, 's').start()
  await runtime.advance('2d')

  assert.deepEqual(answered, ['emitting'])
  assert.equal(await runtime.actor(sender, 's').output(), 'went on')
  assert.equal(await runtime.actor(once, 'started').output(), 'ann')
  const letters: string[] = []
  for await (const { address, event } of runtime.deadLetters.list())
    if (event !== 'ADD') letters.push(`${address} ${event}`)
  assert.deepEqual(letters.sort(), ['once/missing GO', 'once/started GO', 'plain/p MISSPELLED'])
  for (const whom of ['plain', 'hasty']) assert.equal(await runtime.actor(asker, whom).output(), 'StepFailed')
  assert.equal(
    (await runtime.actor(asker, 'patient').getSnapshot())!.status,
    'active',
    'an ask waits for the fix',
  )
  hasBug = false
  await runtime.crash()
  await runtime.advance('1h')
  assert.equal(await runtime.actor(asker, 'patient').output(), 1)
})
