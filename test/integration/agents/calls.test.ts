/** How tool calls begin and end: edited and parsed inputs, answer tools, and the options and results of sub-agents. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  createGateway,
  hasToolCall,
  isStepCount,
  type StopCondition,
  ToolLoopAgent,
  type ToolSet,
  tool,
} from 'ai'
import { z } from 'zod'
import { callsTools, modelAt, says, startModelServer, status } from '#examples/agents/model-server.ts'
import {
  type ChatResponseOptions,
  chatMessages,
  chatResponse,
  chatStream,
  defineAgent,
} from '#machines/agent/index.ts'
import { defineWorkflow } from '#runtime/index.ts'
import { agentFixture, SHOW_ALL, StreamReader, type TestSettings } from '#test/support/agent-fixture.ts'
import { ChatPage } from '#test/support/chat-page.ts'
import { until } from '#test/support/until.ts'

class Money {
  readonly #amount: number
  constructor(amount: number) {
    this.#amount = amount
  }
  toJSON(): number {
    return this.#amount
  }
}

const delegate = tool({ inputSchema: z.object({ prompt: z.string() }) })
const DELEGATE = callsTools(['delegate', { prompt: 'Do it' }])
const REFUND = callsTools(['refund', { amount: 80 }])

function refunds() {
  const paid: number[] = []
  const refund = tool({
    inputSchema: z.object({ amount: z.number().transform(amount => new Money(amount)) }),
    execute: ({ amount }) => paid.push(amount.toJSON()),
  })
  const policy = ({ amount }: { amount: Money }) => (amount.toJSON() > 100 ? 'denied' : 'user-approval')
  return { paid, settings: { tools: { refund }, toolApproval: { refund: policy } } as TestSettings }
}

for (const where of ['an agent', 'a sub-agent'])
  test(`an approver edits the input of a call of ${where}; after a refused input the call still waits`, async () => {
    const { paid, settings } = refunds()
    const isNested = where === 'a sub-agent'
    await using fixture = await agentFixture(
      [...(isNested ? [DELEGATE] : []), REFUND, says('Paid'), says('Done')],
      model =>
        isNested
          ? {
              tools: { delegate },
              actors: { delegate: defineAgent({ type: 'cashier', model, ...settings }) },
            }
          : settings,
    )
    const { actor } = fixture
    const { toolCallId } = (await fixture.say('Go', '#waiting')).waiting[0]!
    const reader = new StreamReader(chatStream(actor, SHOW_ALL))
    await until(() => reader.chunks.find(one => one.type === 'finish-step'))
    const approve = (amount: unknown) =>
      actor.send({ type: 'TOOL_APPROVAL', toolCallId, approved: true, input: { amount } })
    for (const [amount, error] of [
      ['20', /expected number/],
      [Number.NaN, /'amount' of the input is NaN/],
      [new Date(Number.NaN), /Invalid Date/],
      [500, /toolApproval denies/],
    ] as const) {
      await approve(amount)
      const { context } = await actor.waitFor(({ context }) => error.test(context.waiting[0]?.error ?? ''))
      assert.deepEqual([context.waiting[0]?.input, paid], [{ amount: 80 }, []])
    }
    await fixture.runtime.crash()
    await approve(20)
    assert.deepEqual(await reader.message, (await chatMessages(actor))[1])
    assert.deepEqual(paid, [20])
    assert.equal(
      fixture.server.prompts[isNested ? 2 : 1]?.[1]?.tool_calls?.[0]?.function.arguments,
      '{"amount":20}',
    )
  })

test('a page edits an input only with mayEdit, and within what it may approve', async () => {
  const { paid, settings } = refunds()
  await using fixture = await agentFixture([REFUND, says('Paid')], () => settings)
  let options: ChatResponseOptions = {}
  const page = new ChatPage(request => chatResponse(fixture.actor, request, { ...SHOW_ALL, ...options }))
  await page.sendMessage({ text: 'Go' })
  await page.addToolApprovalResponse({ id: page.lastCall.approval!.id, approved: true })
  for (const [mayEdit, amount] of [
    [false, 20],
    [true, 90],
    [true, '20'],
    [true, 20],
  ] as const) {
    options = { mayEdit, mayApprove: ({ input }) => Object(input).amount <= 80 }
    page.lastCall.input = { amount }
    await page.sendMessage()
  }
  assert.deepEqual(page.requests.slice(1), ['POST 403', 'POST 403', 'POST 400', 'POST 200'])
  assert.deepEqual(
    [paid, page.text, page.lastCall.input],
    [[20], 'Go | [output-available]Paid', { amount: 20 }],
  )
})

test('a page whose edit comes after another approval shows the input that was used', async () => {
  const { paid, settings } = refunds()
  await using fixture = await agentFixture([REFUND, says('Paid')], () => settings)
  const page = new ChatPage(request =>
    chatResponse(fixture.actor, request, { ...SHOW_ALL, mayApprove: true, mayEdit: true }),
  )
  await page.sendMessage({ text: 'Go' })
  const { toolCallId, approval } = page.lastCall
  await fixture.actor.ask({ type: 'TOOL_APPROVAL', toolCallId, approved: true }, { until: 'idle' })
  await page.addToolApprovalResponse({ id: approval!.id, approved: true })
  page.lastCall.input = { amount: 20 }
  await page.sendMessage()
  assert.deepEqual(
    [paid, page.text, page.lastCall.input],
    [[80], 'Go | [output-available]Paid', { amount: 80 }],
  )
})

for (const isNested of [false, true])
  test(`after a fork or reset, the waiting call of ${isNested ? 'a sub-agent' : 'an agent'} is a new one, with a key of its own`, async () => {
    const paid = new Map<string, number>()
    const refund = tool({
      inputSchema: z.object({ amount: z.number() }),
      needsApproval: true,
      execute: ({ amount }, { toolCallId }) => void paid.set(toolCallId, amount),
    })
    await using fixture = await agentFixture(
      ({ messages, tools }) =>
        messages.length > 1 ? says('Done') : tools?.[0]?.function.name === 'refund' ? REFUND : DELEGATE,
      (model): TestSettings =>
        isNested
          ? {
              tools: { delegate },
              actors: { delegate: defineAgent({ type: 'cashier', model, tools: { refund } }) },
            }
          : { tools: { refund } },
    )
    const { actor, runtime, definition } = fixture
    async function approve(chat: typeof actor, amount: number): Promise<void> {
      const { toolCallId } = (await chat.waitFor('#waiting')).context.waiting[0]!
      await chat.ask(
        { type: 'TOOL_APPROVAL', toolCallId, approved: true, input: { amount } },
        { until: 'idle' },
      )
    }
    await fixture.say('Go', '#waiting')
    const toSeq = (await actor.getSnapshot())!.seq
    await actor.fork('fork', { rerun: isNested })
    await approve(runtime.actor(definition, 'fork'), 10)
    await approve(actor, 20)
    await actor.reset({ toSeq, rerun: true, reason: 'too little' })
    await approve(actor, 30)
    assert.deepEqual([...paid.values()], [10, 20, 30])
  })

test('an approval that a page gave before a reset does not pay again', async () => {
  const { paid, settings } = refunds()
  await using fixture = await agentFixture(
    ({ messages }) => (messages.length > 1 ? says('Done') : REFUND),
    () => settings,
  )
  const { actor } = fixture
  const page = new ChatPage(request => chatResponse(actor, request, { ...SHOW_ALL, mayApprove: true }))
  await page.sendMessage({ text: 'Go' })
  const point = { toSeq: (await actor.getSnapshot())!.seq, reason: 'approved by mistake', rerun: true }
  for (const payments of [[80], [80, 80]]) {
    page.messages = JSON.parse(JSON.stringify(await chatMessages(actor)))
    await page.addToolApprovalResponse({ id: page.lastCall.approval!.id, approved: true })
    const posted = structuredClone(page.messages)
    await page.sendMessage()
    await actor.reset(point)
    await page.sendMessage({ text: 'Thanks' })
    assert.deepEqual(paid, payments)
    await actor.reset(point)
    page.messages = posted
    await page.sendMessage()
    assert.match(String(page.error), /before a reset or fork/)
    assert.deepEqual(paid, payments)
  }
})

test('an output that a page gave before a reset does not answer the reopened call', async () => {
  const confirm = tool({ inputSchema: z.object({}), outputSchema: z.string() })
  await using fixture = await agentFixture(
    ({ messages }) => (messages.length > 1 ? says('Done') : callsTools(['confirm', {}])),
    () => ({ tools: { confirm } }),
  )
  const { actor } = fixture
  const stored = async () => JSON.stringify(await chatMessages(actor))
  const page = new ChatPage(request => chatResponse(actor, request, SHOW_ALL))
  await page.sendMessage({ text: 'Go' })
  const point = { toSeq: (await actor.getSnapshot())!.seq, reason: 'confirmed by mistake' }
  for (const output of ['Yes, once', 'Yes, twice']) {
    page.messages = JSON.parse(await stored())
    await page.addToolOutput({ tool: 'confirm', toolCallId: page.lastCall.toolCallId, output })
    await page.sendMessage()
    assert.match(await stored(), new RegExp(output))
    await actor.reset(point)
    await page.sendMessage()
    assert.match(String(page.error), /before a reset or fork/)
    await page.sendMessage({ text: 'Thanks' })
    assert.doesNotMatch(await stored(), /Yes, /)
    await actor.reset(point)
  }
})

test('after a reset, an agent waits for what its continuing sub-agent waits for now', async () => {
  const { paid, settings } = refunds()
  await using fixture = await agentFixture(
    [DELEGATE, REFUND, callsTools(['refund', { amount: 5 }]), says('Paid'), says('Done')],
    model => ({
      tools: { delegate },
      actors: { delegate: defineAgent({ type: 'cashier', model, ...settings }) },
    }),
  )
  const { actor } = fixture
  const first = (await fixture.say('Go', '#waiting')).waiting[0]!
  const toSeq = (await actor.getSnapshot())!.seq
  await actor.send({ type: 'TOOL_APPROVAL', toolCallId: first.toolCallId, approved: true })
  await actor.waitFor(({ context }) => Object(context.waiting[0]?.input).amount === 5)
  await actor.reset({ toSeq, reason: 'approved by mistake' })
  const { toolCallId } = (await actor.waitFor('#waiting')).context.waiting[0]!
  await actor.ask({ type: 'TOOL_APPROVAL', toolCallId, approved: true }, { until: 'idle' })
  assert.deepEqual(paid, [80, 5])
})

const done = tool({ inputSchema: z.object({ answer: z.number() }) })
const DONE = ['done', { answer: 42 }] as const

const answering = {
  tools: { done },
  toolChoice: 'required',
  stopWhen: hasToolCall('done'),
} satisfies TestSettings
const INVALID = ['done', { answer: 'many' }] as const

test('an answer tool ends the agent, after the other calls of its step', async () => {
  const { paid, settings } = refunds()
  await using fixture = await agentFixture([callsTools(DONE, ['refund', { amount: 5 }])], () => ({
    toolChoice: 'required',
    tools: { ...settings.tools, done },
    stopWhen: [isStepCount(1), hasToolCall('done')],
  }))
  await fixture.actor.start({ prompt: 'Go' })
  const { toolCalls } = await fixture.actor.output()
  assert.deepEqual([toolCalls?.map(one => [one.toolName, one.input]), paid], [[DONE], [5]])
})

for (const calls of [[INVALID], [INVALID, DONE]])
  test(`an invalid answer among ${calls.length} is in toolCalls, as with ToolLoopAgent`, async () => {
    await using fixture = await agentFixture(
      () => callsTools(...calls),
      () => answering,
    )
    const expected = await new ToolLoopAgent({ model: modelAt(fixture.server.url), ...answering }).generate({
      prompt: 'Go',
    })
    await fixture.actor.start({ prompt: 'Go' })
    const actual = await fixture.actor.output()
    const [ours, theirs] = [actual, expected].map(({ finishReason, toolCalls }) => [
      finishReason,
      toolCalls?.map(one => [one.toolName, one.input, one.dynamic, one.invalid, String(one.error)]),
    ])
    assert.deepEqual(ours, theirs)
  })

test('the invalid answer of a sub-agent is an error for its caller', async () => {
  await using fixture = await agentFixture([DELEGATE, callsTools(INVALID), says('Done')], model => ({
    tools: { delegate },
    actors: { delegate: defineAgent({ type: 'solver', model, ...answering }) },
  }))
  assert.match(
    Object((await fixture.say('Go')).messages[1]?.parts[1]).errorText,
    /is invalid.*expected number/s,
  )
})

for (const [setting, steps] of [
  ['stopWhen', 1],
  ['toolChoice', 20],
] as const)
  test(`with ${setting} alone a tool gets its outputs, and the log says how to make it an answer tool`, async () => {
    const warnings: string[] = []
    const warn = (_: object, message: string) => void warnings.push(message)
    await using fixture = await agentFixture(
      () => callsTools(DONE),
      () => ({ tools: { done }, stopWhen: isStepCount(steps), [setting]: answering[setting] }),
      { logger: { warn, error: warn } },
    )
    const { actor } = fixture
    await actor.start({ prompt: 'Go' })
    for (let step = 0; step < steps; step++) {
      const { toolCallId } = (await actor.waitFor('#waiting')).context.waiting[0]!
      await actor.ask({ type: 'TOOL_OUTPUT', toolCallId, output: 'noted' })
    }
    assert.equal((await actor.output()).finishReason, 'tool-calls')
    assert.equal(Object((await chatMessages(actor))[1]?.parts.at(-1)).output, 'noted')
    assert.match(warnings.join(), /name it in stopWhen/)
  })

const ask = tool({ inputSchema: z.object({}) })
const afterOneCall: StopCondition<ToolSet> = ({ steps }) => steps.flatMap(one => one.toolCalls).length >= 1

test('in a conversation, a tool that stopWhen names gets its output', async () => {
  await using fixture = await agentFixture([callsTools(['ask', {}]), says('Fine')], () => ({
    tools: { ask },
    toolChoice: 'required',
    stopWhen: hasToolCall('ask'),
    prepareStep: () => ({ toolChoice: 'auto' }),
  }))
  const { toolCallId } = (await fixture.say('One', '#waiting')).waiting[0]!
  await fixture.actor.ask({ type: 'TOOL_OUTPUT', toolCallId, output: 'blue' }, { until: 'idle' })
  await fixture.say('Two')
  assert.equal(fixture.server.prompts[1]?.[2]?.content, 'blue')
})

for (const [when, settings] of Object.entries<TestSettings>({
  'at a limit of steps or calls': { stopWhen: [isStepCount(1), afterOneCall] },
  'if another is the answer tool': { stopWhen: hasToolCall('done'), tools: { ask, done } },
  'if it declares one': {
    stopWhen: hasToolCall('ask'),
    tools: { ask: tool({ inputSchema: z.object({}), outputSchema: z.string() }) },
  },
}))
  test(`a tool without execute waits for its output ${when}`, async () => {
    await using fixture = await agentFixture([callsTools(['ask', {}])], () => ({
      tools: { ask },
      toolChoice: 'required',
      ...settings,
    }))
    await fixture.actor.start({ prompt: 'Go' })
    assert.equal((await fixture.actor.waitFor('#waiting')).context.waiting[0]?.for, 'output')
  })

for (const eurosMax of [5_000, 1e9])
  test(`an approved input is not converted twice by a schema with the maximum ${eurosMax}`, async () => {
    const paid: number[] = []
    const refund = tool({
      inputSchema: z.object({
        amount: z
          .number()
          .max(eurosMax)
          .transform(euros => euros * 100),
        at: z
          .string()
          .optional()
          .transform(text => new Date(text ?? 0)),
      }),
      execute: ({ amount }) => paid.push(amount),
    })
    await using fixture = await agentFixture([REFUND, says('Paid')], () => ({
      tools: { refund },
      toolApproval: { refund: 'user-approval' },
    }))
    const [call] = (await fixture.say('Go', '#waiting')).waiting
    const approval = { ...call!, type: 'TOOL_APPROVAL', approved: true } as const
    await fixture.actor.send({ ...approval, input: { amount: 2_000 } })
    await fixture.actor.waitFor(({ context }) => /convert/.test(context.waiting[0]?.error ?? ''))
    await fixture.actor.ask(JSON.parse(JSON.stringify(approval)), { until: 'idle' })
    assert.deepEqual(paid, [8_000])
  })

test('every edited value reaches the tool as it was given, or the call waits again', async () => {
  const inputs: unknown[] = []
  const fields = z.object({
    amount: z.number(),
    price: z.string().transform(euros => Number(euros) * 100),
    fee: z.number().transform(euros => `${euros * 100}`),
    account: z
      .string()
      .max(5)
      .transform(id => `DE${id}`),
    to: z.array(z.string()).transform(names => [...names, 'audit']),
    shares: z.record(z.string(), z.number()).transform(one => new Map(Object.entries(one))),
    days: z.array(z.string().transform(text => new Date(text))),
  })
  const refund = tool({
    inputSchema: fields.partial().extend({ currency: z.string().default('EUR') }),
    execute: input => inputs.push(input),
  })
  await using fixture = await agentFixture([REFUND, says('Paid')], () => ({
    tools: { refund },
    toolApproval: { refund: 'user-approval' },
  }))
  const { toolCallId } = (await fixture.say('Go', '#waiting')).waiting[0]!
  const approval = { type: 'TOOL_APPROVAL', toolCallId, approved: true } as const
  for (const [input, error] of [
    [{ price: '2000' }, /convert input.price to 200000/],
    [{ fee: 20 }, /convert input.fee to "2000"/],
    [{ account: 'DE12' }, /convert input.account to "DEDE12"/],
    [{ to: ['audit'] }, /convert input.to /],
    [{ amount: 80, amuont: 20 }, /drop input.amuont/],
    [{ shares: new Map([['ann', 1]]) }, /'shares' of the input is a Map/],
  ] as const) {
    const { snapshot } = await fixture.actor.ask({ ...approval, input }, { until: '#waiting' })
    assert.match(snapshot.context.waiting[0]?.error ?? '', error)
  }
  const input = { amount: 20, days: [new Date(0)] }
  await fixture.actor.ask({ ...approval, input }, { until: 'idle' })
  assert.deepEqual(inputs, [{ ...input, currency: 'EUR' }])
})

for (const isOptional of [false, true])
  test(`a sub-agent below a workflow gets the call options; if its schema refuses them it ${isOptional ? 'gets none, where that is optional' : 'fails'}`, async () => {
    const schema = z.object({ tenant: z.string() })
    await using fixture = await agentFixture(
      [DELEGATE, says('Found'), says('Done'), DELEGATE, says('Found'), says('Done')],
      model => {
        const finder = defineAgent({
          type: 'finder',
          model,
          callOptionsSchema: isOptional ? schema.optional() : schema,
          prepareCall: ({ options, ...settings }) => ({
            ...settings,
            instructions: options?.tenant ?? 'none',
          }),
        })
        const office = defineWorkflow({
          type: 'office',
          actors: { finder },
          *run({ finder }, input: { prompt: string }) {
            return (yield* finder(input)).text
          },
        })
        return { tools: { delegate }, actors: { delegate: office } }
      },
    )
    for (const tenant of ['acme', 7])
      await fixture.actor.ask(
        { type: 'MESSAGE', message: 'Go', options: { tenant } as never },
        { until: 'idle' },
      )
    assert.equal(fixture.server.prompts[1]?.[0]?.content, 'acme')
    assert.equal(
      fixture.server.prompts.some(([first]) => first?.content === 'none'),
      isOptional,
    )
    assert.match(
      fixture.server.prompts.at(-1)?.at(-1)?.content ?? '',
      isOptional ? /^Found$/ : /callOptionsSchema refuses them/,
    )
  })

for (const [stopWhen, state] of [
  [[isStepCount(1), afterOneCall], 'output-error'],
  [hasToolCall('refund'), 'output-available'],
] as const)
  test(`stopWhen ends a sub-agent ${state === 'output-error' ? 'at a limit: an error' : 'at its goal: a result'}`, async () => {
    await using fixture = await agentFixture([DELEGATE, REFUND, says('Done')], model => ({
      tools: { delegate },
      actors: {
        delegate: defineAgent({
          type: 'cashier',
          model,
          tools: refunds().settings.tools,
          stopWhen: [stopWhen].flat(),
        }),
      },
    }))
    assert.equal(Object((await fixture.say('Go')).messages[1]?.parts[1]).state, state)
  })

for (const [how, amount] of [
  ['invalid', 'all'],
  ['denied', 500],
])
  test(`a sub-agent whose final call is ${how} has no result`, async () => {
    await using fixture = await agentFixture(
      [DELEGATE, callsTools(['refund', { amount }]), says('Done')],
      model => ({
        tools: { delegate },
        actors: {
          delegate: defineAgent({
            type: 'cashier',
            model,
            ...refunds().settings,
            stopWhen: hasToolCall('refund'),
          }),
        },
      }),
    )
    assert.match(Object((await fixture.say('Go')).messages[1]?.parts[1]).errorText, /failed or was denied/)
  })

for (const [amount, times, result] of [
  [20, 1, /^Paid$/],
  [500, 0, /new message instead; calls that were approved may have run/],
] as const)
  test(`approvals of 80 and ${amount} that come with an interrupting message reach a sub-agent`, async () => {
    const { paid, settings } = refunds()
    const twice = callsTools(['refund', { amount: 80 }], ['refund', { amount: 80 }])
    await using fixture = await agentFixture([DELEGATE, twice, says('Paid'), says('Done')], model => ({
      tools: { delegate },
      actors: { delegate: defineAgent({ type: 'cashier', model, ...settings }) },
    }))
    const responses = (await fixture.say('Go', '#waiting')).waiting.map(
      ({ toolCallId, input }, index) =>
        ({
          type: 'TOOL_APPROVAL',
          toolCallId,
          approved: true,
          input: index === 0 ? input : { amount },
        }) as const,
    )
    const { snapshot } = await fixture.actor.ask(
      { type: 'MESSAGE', message: 'Next', interrupts: true, responses },
      { until: 'idle' },
    )
    const { output, errorText } = Object(snapshot.context.messages[1]?.parts[1])
    assert.match(output ?? errorText, result)
    assert.equal(paid.filter(one => one === amount).length, times)
  })

test('a tool gets the bigint that its schema makes, and the model gets its digits', async () => {
  const amount = '9007199254740993'
  const paid: bigint[] = []
  const refund = tool({
    inputSchema: z.object({ amount: z.string().transform(digits => BigInt(digits)) }),
    execute: input => paid.push(input.amount),
  })
  await using fixture = await agentFixture([callsTools(['refund', { amount }]), says('Paid')], () => ({
    tools: { refund },
  }))
  await fixture.say('Go')
  assert.deepEqual(paid, [BigInt(amount)])
  assert.equal(
    fixture.server.prompts[1]?.[1]?.tool_calls?.[0]?.function.arguments,
    JSON.stringify({ amount }),
  )
})

for (const stream of [false, true])
  test(`a wrong key of the gateway fails ${stream ? 'a streamed' : 'an'} answer at once, in plain text`, async () => {
    await using server = await startModelServer([
      response =>
        response
          .writeHead(401)
          .end(JSON.stringify({ error: { type: 'authentication_error', message: 'Invalid key' } })),
      status(400),
    ])
    const model = createGateway({ apiKey: 'wrong', baseURL: server.url })('openai/gpt-5')
    await using fixture = await agentFixture([], () => ({ model, stream }))
    await fixture.actor.send({ type: 'MESSAGE', message: 'Go' })
    await fixture.runtime.advance(60_000)
    assert.match(
      (await fixture.actor.waitFor('idle')).context.error!.message,
      /^(Unauthenticated|AI Gateway authentication failed)/,
    )
    assert.equal(server.requests.length, 1)
  })
