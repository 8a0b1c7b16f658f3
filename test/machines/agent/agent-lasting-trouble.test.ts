/** Agents through long outages, expired files, long waits for people, and deploys during those. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { APICallError, DownloadError, tool } from 'ai'
import { MockLanguageModelV4 } from 'ai/test'
import { z } from 'zod'
import { defineAgent } from '#machines/agent/index.ts'
import { defineWorkflow, step } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { Deploys } from '#test/support/edited-code.ts'
import { assertReplays, engineFixture, listeningLogger } from '#test/support/engine-fixture.ts'
import { until } from '#test/support/until.ts'

const OK = { type: 'text', text: 'ok' }
const REFUND = { type: 'tool-call', toolCallId: '1', toolName: 'refund', input: '{"amount":5}' }
const toolApproval = { refund: 'user-approval' } as const

/** @param answer gets the prompt as JSON */
function modelOf(answer: (prompt: string) => object): MockLanguageModelV4 {
  return new MockLanguageModelV4({
    supportedUrls: { 'image/*': [/./] },
    async doGenerate({ prompt }) {
      const part = await answer(JSON.stringify(prompt))
      const usage = { inputTokens: { total: 1 }, outputTokens: { total: 1 } }
      return {
        content: [part],
        finishReason: { unified: part === OK ? 'stop' : 'tool-calls' },
        usage,
        warnings: [],
      } as never
    },
  })
}

function refuse(statusCode: number): never {
  throw new APICallError({ statusCode, message: 'refused', url: 'mock', requestBodyValues: {} })
}

for (const [trouble, maxRetries, statusCode, expected] of [
  ['an outage', undefined, 529, ['done', 15]],
  ['an outage', 9, 529, ['error', 10]],
  ['an outage', Infinity, 529, ['done', 15]],
  ['a broken answer', undefined, 200, ['error', 10]],
  ['a broken answer', 20, 200, ['done', 15]],
  ['a wrong key', Infinity, 401, ['error', 1]],
] as const)
  test(`${trouble} takes ${expected[1]} attempts with maxRetries: ${maxRetries}`, async () => {
    let calls = 0
    const model = modelOf(() => (++calls < 15 ? refuse(statusCode) : OK))
    const review = defineAgent({ type: 'review', version: '1', model, maxRetries })
    await using rt = await engineFixture([review])
    await rt.actor(review, 'r').start({ prompt: 'Is this fraud?' })
    await rt.advance('1h')
    assert.deepEqual([(await rt.actor(review, 'r').getSnapshot())?.status, calls], expected)
    assertReplays(rt)
  })

test('an answer that takes too long is not retried without end', async () => {
  const review = defineAgent({
    type: 'review',
    version: '1',
    model: modelOf(() => new Promise(() => {})),
  })
  await using rt = await createTestRuntime({ actors: [review], activityWaitMs: 1, logger: listeningLogger() })
  await rt.actor(review, 'r').start({ prompt: 'Is this fraud?' })
  await rt.advance('4h')
  assert.equal(Object((await rt.actor(review, 'r').getSnapshot())?.error).code, 'Timeout')
})

for (const trouble of ['a broken answer', 'a timeout'])
  test(`${trouble} at the end of a long outage is retried`, async () => {
    let calls = 0
    const model = modelOf(() => {
      if (++calls < 15) return refuse(529)
      if (calls > 15) return OK
      return trouble === 'a timeout' ? new Promise(() => {}) : refuse(200)
    })
    const review = defineAgent({ type: 'review', version: '1', model })
    await using rt = await createTestRuntime({
      actors: [review],
      activityWaitMs: 1,
      logger: listeningLogger(),
    })
    await rt.actor(review, 'r').start({ prompt: 'Is this fraud?' })
    await until(async () => {
      await rt.advance('1m')
      return (await rt.actor(review, 'r').getSnapshot())?.status !== 'active' || undefined
    })
    assert.equal((await rt.actor(review, 'r').output()).text, 'ok')
  })

test('a conversation, and an agent in a workflow below it, give up during an outage', async () => {
  let calls = 0
  const model = modelOf(() => (++calls === 1 ? REFUND : refuse(529)))
  const review = defineAgent({ type: 'review', version: '1', model })
  const refund = defineWorkflow({
    type: 'refund',
    version: '1',
    actors: { review },
    *run({ review }) {
      return yield* review({ prompt: 'Is this fraud?' })
    },
  })
  const tools = { refund: tool({ inputSchema: z.object({}) }) }
  const support = defineAgent({
    type: 'support',
    version: '1',
    model,
    stream: false,
    tools,
    actors: { refund },
  })
  await using rt = await engineFixture([support])
  await rt.actor(support, 'c').send({ type: 'MESSAGE', message: 'Refund it' })
  await rt.advance('1h')
  assert.deepEqual(
    [(await rt.actor(support, 'c').getSnapshot())?.context.error?.code, calls],
    ['ModelCallFailed', 21],
  )
  assertReplays(rt)
})

test('a conversation leaves out old files only if that helps, and links first', async () => {
  let refused = /nothing/
  let isOffline = false
  const requests: string[] = []
  const model = modelOf(prompt => {
    requests.push(prompt.match(/png|gif/g)?.join() ?? '')
    return refused.test(prompt) ? refuse(400) : OK
  })
  const support = defineAgent({
    type: 'support',
    version: '1',
    model,
    stream: false,
    experimental_download: async files => {
      if (isOffline && files.some(({ url }) => url.protocol === 'https:'))
        throw new DownloadError({ url: 'mock', cause: new Error('no connection') })
      return files.map(() => null)
    },
  })
  await using rt = await engineFixture([support])
  const chat = rt.actor(support, 'c')
  for (const [mediaType, url] of [
    ['image/png', 'https://files.invalid/photo'],
    ['image/gif', 'data:image/gif;base64,AAAA'],
  ] as const)
    await chat.ask(
      { type: 'MESSAGE', message: { id: url, role: 'user', parts: [{ type: 'file', mediaType, url }] } },
      { until: 'idle' },
    )
  const whileRefusing = async (pattern: RegExp) => {
    refused = pattern
    requests.length = 0
    await rt.crash()
    const { snapshot } = await chat.ask({ type: 'MESSAGE', message: 'And now?' }, { until: 'idle' })
    return [...requests, snapshot.context.error?.code]
  }
  isOffline = true
  assert.deepEqual(await whileRefusing(/nothing/), ['gif', undefined])
  isOffline = false
  assert.deepEqual(await whileRefusing(/./), ['png,gif', 'gif', '', 'ModelCallRejected'])
  assert.deepEqual(await whileRefusing(/png/), ['png,gif', 'gif', undefined])
  assert.deepEqual(await whileRefusing(/png|gif/), ['png,gif', 'gif', '', undefined])
  assert.deepEqual(await whileRefusing(/png|gif/), ['png,gif', '', undefined])
  assert.deepEqual(await whileRefusing(/nothing/), ['png,gif', undefined])
  assertReplays(rt)
})

test('lists find a workflow by the tag of its waiting agents, once and in order', async () => {
  const support = defineAgent({
    type: 'support',
    version: '1',
    model: modelOf(prompt => (prompt.includes('tool-result') ? OK : REFUND)),
    tools: { refund: tool({ inputSchema: z.object({}), execute: async () => 'refunded' }) },
    toolApproval,
  })
  const claim = defineWorkflow({
    type: 'claim',
    version: '1',
    types: { events: {} as { type: 'CLOSE' } },
    actors: { support },
    *run({ support, all, receive }, agents: number) {
      yield* all(Array.from({ length: agents }, () => support({ prompt: 'Settle it' })))
      yield* receive('CLOSE')
    },
  })
  await using rt = await engineFixture([claim, support])
  await rt.actor(support, 's').start({ prompt: 'Settle it' })
  for (const [key, agents] of Object.entries({ a: 1, 'a-1': 2, b: 0, c: 1 })) {
    await rt.advance('1m')
    await rt.actor(claim, key).start(agents)
  }
  await rt.advance('1m')
  const ids = async (query: object) =>
    (await rt.engine.service.api.list({ tag: 'waiting', ...query })).map(({ id }) => id)
  assert.deepEqual(await ids({ limit: 2 }), ['claim/a', 'claim/a-1'])
  assert.deepEqual(await ids({ after: 'claim/a-1' }), ['claim/c', 'support/s'])
  assert.deepEqual(await ids({ order: 'oldest', limit: 2 }), ['support/s', 'claim/a'])
  assert.deepEqual(await ids({ type: 'claim', prefix: 'a-' }), ['claim/a-1'])
  assert.deepEqual(await ids({ status: 'done' }), [])
  assert.equal(await rt.count(claim, { tag: 'waiting' }), 3)

  const agent = rt.actor(claim, 'a').child(support, 'support')
  const { toolCallId } = (await agent.waitFor('#waiting')).context.waiting[0]!
  await agent.send({ type: 'TOOL_APPROVAL', toolCallId, approved: true })
  await rt.actor(claim, 'c').cancel('withdrawn')
  await rt.advance(0)
  assert.deepEqual(await ids({ type: 'claim' }), ['claim/a-1'])
})

const amount = z.number()
const inCents = { amount: amount.transform(euros => `${euros * 100}`) }
const EDITS: Record<string, [before: z.ZodRawShape, after: z.ZodRawShape, input?: object]> = {
  'a renamed field': [{ amount }, { cents: amount }],
  'a renamed optional field': [{ amount }, { cents: amount.optional() }],
  'a new conversion': [{ amount }, { amount: amount.transform(euros => euros * 100) }],
  'the same conversion': [inCents, inCents, { amount: '500' }],
  'a changed and a new default': [
    { amount, fee: amount.default(1) },
    { amount, fee: amount.default(2), tax: amount.default(3) },
    { amount: 5, fee: 1, tax: 3 },
  ],
}

for (const runner of ['function', 'workflow'])
  for (const [edit, [before, after, input]] of Object.entries(EDITS))
    test(`an approved ${runner} ${input ? 'runs' : 'does not run'} after a deploy with ${edit}`, async t => {
      const model = modelOf(prompt => (prompt.includes('tool-result') ? OK : REFUND))
      const refund = defineWorkflow({
        type: 'refund',
        version: '1',
        *run(_, given: object) {
          return yield* step('echo', () => given)
        },
      })
      const define = (fields: z.ZodRawShape) =>
        defineAgent({
          type: 'support',
          version: '1',
          model,
          toolApproval,
          tools: {
            refund: {
              inputSchema: z.object(fields),
              ...(runner === 'function' && { execute: async (given: object) => given }),
            },
          },
          ...(runner === 'workflow' && { actors: { refund } }),
        })
      const deploys = new Deploys(t)
      await deploys.deploy(define(before))
      await deploys.actor('c').start({ prompt: 'Refund 5' })
      const [{ toolCallId }] = (await deploys.actor('c').waitFor('#waiting')).context.waiting
      await deploys.deploy(define(after))
      await deploys.actor('c').send({ type: 'TOOL_APPROVAL', toolCallId, approved: true }, { id: deploys.id })
      await deploys.actor('c').output()
      const { value } = Object(model.doGenerateCalls.at(-1)?.prompt.at(-1)?.content.at(-1)).output
      if (input) assert.deepEqual(value, input)
      else if (runner === 'function') assert.match(value, /is not run now, since its input no longer fits/)
      else assert.match(value, /has not run, since its input no longer fits/)
      assert.deepEqual(deploys.differences(), [])
    })

for (const end of ['crash', 'graceful stop'])
  test(`the model is told that an approved call may have run, if it is refused after a ${end}`, async t => {
    const model = modelOf(prompt => (prompt.includes('tool-result') ? OK : REFUND))
    let refunds = 0
    const refund = tool({
      inputSchema: z.object({ amount }).refine(() => refunds === 0, 'it is above the balance'),
      execute: (_, { abortSignal }) =>
        new Promise<string>((_resolve, reject) => {
          refunds++
          abortSignal?.addEventListener('abort', () => reject(abortSignal.reason))
        }),
    })
    const support = defineAgent({ type: 'support', version: '1', model, toolApproval, tools: { refund } })
    const deploys = new Deploys(t)
    await deploys.deploy(support)
    await deploys.actor('c').start({ prompt: 'Refund 5' })
    const [{ toolCallId }] = (await deploys.actor('c').waitFor('#waiting')).context.waiting
    await deploys.actor('c').send({ type: 'TOOL_APPROVAL', toolCallId, approved: true })
    await until(() => refunds || undefined)
    await (end === 'crash' ? deploys.runtime.crash() : deploys.deploy(support))
    await deploys.runtime.advance('1m')
    await deploys.actor('c').output()
    assert.match(JSON.stringify(model.doGenerateCalls.at(-1)?.prompt), /may have taken effect/)
    assert.equal(refunds, 1)
  })
