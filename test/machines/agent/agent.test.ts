/** Agents against a model behind HTTP. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { Output, tool } from 'ai'
import { z } from 'zod'
import {
  type Answer,
  broken,
  callsTools,
  modelAt,
  says,
  slow,
  startModelServer,
  status,
} from '#examples/agents/model-server.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { defineWorkflow } from '#machines/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { agentFixture, type TestSettings } from '#test/support/agent-fixture.ts'
import { historyOf } from '#test/support/engine-fixture.ts'

async function opened(answers: readonly Answer[], settings: TestSettings = {}) {
  const fixture = await agentFixture(answers, () => settings)
  await fixture.actor.start({ prompt: 'Hello' })
  await fixture.runtime.advance(0)
  return fixture
}

const ids: string[] = []
const add = tool({
  inputSchema: z.object({ a: z.number(), b: z.number() }),
  execute: ({ a, b }, { toolCallId }) => {
    ids.push(toolCallId)
    if (a < 0) throw Object.assign(new Error('no negative numbers'), { status: 422 })
    return a + b
  },
})
const ask = tool({ inputSchema: z.object({ question: z.string() }) })

suite('an agent', () => {
  test('calls tools under unique ids, and sends their results or errors to the model', async () => {
    ids.length = 0
    const calls = callsTools(['add', { a: 1, b: 2 }], ['add', { a: -1, b: 2 }], ['add', { a: 'x' }])
    await using fixture = await opened([calls, callsTools(['add', { a: 3, b: 4 }]), says('7')], {
      tools: { add },
    })
    const { text, output, usage } = await fixture.actor.output()
    assert.deepEqual([text, output, usage.inputTokens, usage.outputTokens], ['7', '7', 30, 15])
    assert.equal(new Set(ids).size, 3)
    const results = fixture.server.prompts.at(-1)?.flatMap(one => (one.role === 'tool' ? one.content : []))
    assert.match(results!.sort().join('|'), /^3\|7\|.*Invalid input.*\|Error: no negative numbers$/s)
    const causes = (await historyOf(fixture.actor)).flatMap(({ command }) =>
      command.kind === 'result' && command.outcome.status === 'error' ? [command.outcome.error.cause] : [],
    )
    assert.deepEqual(causes, [{ name: 'Error', message: 'no negative numbers', status: 422 }])
  })

  for (const [kind, headers] of Object.entries<Record<string, string>>({
    seconds: { 'retry-after': '30' },
    'a date': { 'retry-after': 'Thu, 01 Jan 2026 00:00:30 GMT', date: 'Thu, 01 Jan 2026 00:00:00 GMT' },
  }))
    test(`honors Retry-After (${kind}), and retries a broken answer`, async () => {
      await using fixture = await opened([status(429, headers), broken, slow(1, says('Hi'))])
      await fixture.runtime.advance(29_000)
      assert.equal(fixture.server.requests.length, 1)
      await fixture.runtime.advance(1_000)
      await fixture.runtime.advance(60_000)
      assert.equal((await fixture.actor.output()).text, 'Hi')
    })

  test('does not retry a request that cannot succeed', async () => {
    await using fixture = await opened([status(401)])
    await assert.rejects(fixture.actor.output(), /refused \(status 401\)/)
    assert.equal(fixture.server.requests.length, 1)
  })

  test('waits for a person, also after a crash', async () => {
    ids.length = 0
    const calls = callsTools(['add', { a: 1, b: 2 }], ['add', { a: 5, b: 5 }], ['ask', { question: 'Why?' }])
    await using fixture = await opened([calls, says('Done')], {
      tools: { add, ask },
      toolApproval: { add: 'user-approval' },
    })
    const { waiting } = (await fixture.actor.getSnapshot())!.context
    assert.deepEqual(
      waiting.map(one => one.for),
      ['approval', 'approval', 'output'],
    )
    const [first, second, third] = waiting.map(one => one.toolCallId) as [string, string, string]
    await fixture.actor.send({ type: 'TOOL_OUTPUT', toolCallId: first, output: 'forged' })
    await fixture.runtime.crash()
    await fixture.actor.send({ type: 'TOOL_APPROVAL', toolCallId: first, approved: true, by: 'ann' })
    await fixture.actor.send({
      type: 'TOOL_APPROVAL',
      toolCallId: second,
      approved: false,
      reason: 'too much',
    })
    await fixture.actor.send({ type: 'TOOL_OUTPUT', toolCallId: third, output: 'Because' })
    await fixture.runtime.advance(0)
    assert.equal((await fixture.actor.output()).text, 'Done')
    assert.deepEqual(ids, [first])
    const results = JSON.stringify(fixture.server.prompts.at(-1))
    for (const one of ['"content":"3"', 'too much', 'Because']) assert.ok(results.includes(one), results)
  })

  test('treats an approval timeout as a denial', async () => {
    ids.length = 0
    await using fixture = await opened([callsTools(['add', { a: 1, b: 2 }]), says('Sorry')], {
      tools: { add },
      toolApproval: { add: 'user-approval' },
      approvalMs: 60_000,
    })
    await fixture.runtime.advance(60_000)
    assert.equal((await fixture.actor.output()).text, 'Sorry')
    assert.deepEqual(ids, [])
  })

  test('stops calling the model once its token budget is used up', async () => {
    const calls = callsTools(['add', { a: 1, b: 2 }])
    await using fixture = await opened([calls, calls], { tools: { add }, tokenBudget: 30 })
    await assert.rejects(fixture.actor.output(), /30 tokens are used, of 30/)
  })

  test('sends the prompt and the newest steps, calls with their results', async () => {
    const calls = callsTools(['add', { a: 1, b: 2 }])
    await using fixture = await opened([calls, calls, calls, says('3')], { tools: { add }, historyTokens: 1 })
    await fixture.actor.output()
    assert.deepEqual(
      fixture.server.prompts.at(-1)?.map(one => one.role),
      ['user', 'assistant', 'tool'],
    )
  })

  test('returns structured output, and asks again when it violates the schema', async () => {
    const output = Output.object({ schema: z.object({ total: z.number() }) })
    await using fixture = await opened([says('{"total":"x"}'), says('{"total":3}')], { output })
    const result = await fixture.actor.output()
    assert.deepEqual([result.output, result.usage.totalTokens], [{ total: 3 }, 30])
  })

  test('tells the model when a result is too large to be stored', async () => {
    const read = tool({ inputSchema: z.object({}), execute: () => 'x'.repeat(600_000) })
    await using fixture = await opened([callsTools(['read', {}]), says('Too long')], { tools: { read } })
    assert.equal((await fixture.actor.output()).text, 'Too long')
    assert.match(JSON.stringify(fixture.server.prompts.at(-1)), /bytes/)
  })

  test('is called by a workflow', async () => {
    await using server = await startModelServer([says('Plan'), says('Risks')])
    const planner = defineAgent({ type: 'planner', version: '1', model: modelAt(server.url) })
    const report = defineWorkflow({
      type: 'report',
      version: '1',
      actors: { planner },
      *run({ planner }, goal: string) {
        const plan = yield* planner({ prompt: `Plan ${goal}` })
        const risks = yield* planner({ prompt: `Risks of ${plan.text}` })
        return plan.text + risks.text
      },
    })
    await using runtime = await createTestRuntime({ actors: [report, planner] })
    const actor = runtime.actor(report, 'r')
    await actor.start('a trip')
    await runtime.advance(0)
    assert.equal(await actor.output(), 'PlanRisks')
  })

  test('refuses unknown or unsupported settings, and names them', () => {
    const settings = {
      type: 'clerk',
      model: modelAt(''),
      temprature: 1,
      experimental_toolCallers: {},
      tokenBudget: -1,
    }
    for (const problem of [/temprature.*'temperature'/, /toolCallers.*not supported/, /tokenBudget.*-1/])
      assert.throws(() => defineAgent(settings), problem)
  })
})
