/** A tool with `replay: 'never'` is not run again after its call may have begun. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import { type ToolSet, tool } from 'ai'
import { z } from 'zod'
import { behavior } from '#actors/model/definition.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import { callsTools, modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { noUsage } from '#machines/agent/state.ts'
import { createRuntime } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { until } from '#test/support/until.ts'

const script = () => [callsTools(['refund', {}]), says('Done.')]

/** The first run pays and hangs until it is aborted. A later run pays and returns. */
function hangingRefund(replay?: 'never' | 'safe') {
  const runs: string[] = []
  const refund = tool({
    inputSchema: z.object({}),
    replay,
    async execute(_, { toolCallId, abortSignal }) {
      if (runs.push(toolCallId) > 1) return 'refunded'
      await once(abortSignal!, 'abort')
      throw new Error('the connection was closed')
    },
  })
  return { runs, tools: { refund } as ToolSet, hasBegun: () => until(() => runs.length || undefined) }
}

for (const [replay, count, result] of [
  ['never', 1, /may have taken effect/],
  ['safe', 2, /^refunded$/],
  [undefined, 2, /^refunded$/],
] as const)
  test(`with replay: ${replay}, an interrupted call has ${count} runs`, async () => {
    const { runs, tools, hasBegun } = hangingRefund(replay)
    await using w = await agentFixture(script(), () => ({ tools }))
    await w.actor.send({ type: 'MESSAGE', message: 'Refund it' })
    await hasBegun()
    await w.runtime.crash()
    await w.actor.waitFor('idle')
    assert.equal(runs.length, count)
    assert.match(w.server.prompts[1]!.at(-1)!.content!, result)
  })

for (const [kind, fields, count] of [
  ['a dynamic tool', { type: 'dynamic' }, 1],
  ['an MCP tool with a schema', { metadata: { clientName: 'shop', toolName: 'refund' } }, 1],
  ["a dynamic tool with replay: 'safe'", { type: 'dynamic', replay: 'safe' }, 2],
] as const)
  test(`an interrupted call of ${kind} has ${count} runs`, async () => {
    const { runs, tools, hasBegun } = hangingRefund()
    Object.assign(tools.refund!, fields)
    await using w = await agentFixture(script(), () => ({ tools }))
    await w.actor.send({ type: 'MESSAGE', message: 'Refund it' })
    await hasBegun()
    await w.runtime.crash()
    await w.actor.waitFor('idle')
    assert.equal(runs.length, count)
  })

for (const origin of ['the definition', 'prepareCall'])
  test(`a deploy does not repeat the call of a tool from ${origin}`, async t => {
    const { runs, tools, hasBegun } = hangingRefund('never')
    await using server = await startModelServer(script())
    const settings =
      origin === 'prepareCall'
        ? { prepareCall: (given: object) => ({ ...given, tools }) as never }
        : { tools }
    const clerk = defineAgent({ type: 'clerk', version: '1', model: modelAt(server.url), ...settings })
    const directory = temporaryDirectory()
    t.after(directory.remove)
    const options = { actors: [clerk], path: directory.path, logger: { warn() {}, error() {} } }
    const first = await createRuntime(options)
    await first.actor(clerk, 'c').start({ prompt: 'Refund it' })
    await hasBegun()
    await first.stop({ graceMs: 0 })
    await using second = await createRuntime(options)
    await second.actor(clerk, 'c').output()
    assert.equal(runs.length, 1)
    assert.match(server.prompts[1]!.at(-1)!.content!, /may have taken effect/)
  })

test('a crash does not repeat a call whose tool was marked while the call waited for approval', async () => {
  const { runs, tools, hasBegun } = hangingRefund()
  await using w = await agentFixture(script(), () => ({ tools, toolApproval: { refund: 'user-approval' } }))
  const { toolCallId } = (await w.say('Refund it', '#waiting')).waiting[0]!
  Object.assign(tools.refund!, { replay: 'never' })
  await w.actor.send({ type: 'TOOL_APPROVAL', toolCallId, approved: true })
  await hasBegun()
  await w.runtime.crash()
  await w.actor.waitFor('idle')
  assert.equal(runs.length, 1)
  assert.match(w.server.prompts[1]!.at(-1)!.content!, /may have taken effect/)
})

test("the model gets a tool's own error as it is, and is warned after a timeout", async () => {
  const inputSchema = z.object({})
  const tools = {
    declined: tool({
      inputSchema,
      replay: 'never',
      execute: async (): Promise<string> => assert.fail('no funds'),
    }),
    refund: hangingRefund('never').tools.refund!,
  }
  await using w = await agentFixture(
    [callsTools(['declined', {}]), ...script()],
    () => ({ tools, timeout: { tools: { refundMs: 50 } } }),
    { activityWaitMs: 0 },
  )
  await w.actor.send({ type: 'MESSAGE', message: 'Refund it' })
  await until(async () =>
    (await w.actor.pending()).find(call => JSON.stringify(call).includes('tool:refund')),
  )
  await until(async () => {
    await w.runtime.advance(50)
    return w.server.prompts[2]
  })
  await w.actor.waitFor('idle')
  assert.match(w.server.prompts[1]!.at(-1)!.content!, /^[^.]*no funds$/)
  assert.match(w.server.prompts[2]!.at(-1)!.content!, /may have taken effect/)
})

test('a reset to before the result makes a new call, which runs', async () => {
  const { runs, tools, hasBegun } = hangingRefund('never')
  await using w = await agentFixture([...script(), says('Done again.')], () => ({ tools }))
  await w.actor.send({ type: 'MESSAGE', message: 'Refund it' })
  await hasBegun()
  const toSeq = (await w.actor.getSnapshot())!.seq
  await w.runtime.crash()
  await w.actor.waitFor('idle')
  await w.actor.reset({ toSeq, rerun: true, reason: 'the refund has not arrived' })
  await until(() => w.server.prompts[2])
  await w.actor.waitFor('idle')
  assert.equal(new Set(runs).size, 2)
})

test('a test replaces such a tool by its ordinary name', async () => {
  const { runs, tools } = hangingRefund('never')
  await using server = await startModelServer(script())
  const clerk = defineAgent({ type: 'clerk', version: '1', model: modelAt(server.url), tools })
  const activities = { 'tool:refund': async () => ({ output: 'replaced', parts: [] }) }
  await using runtime = await createTestRuntime({ actors: [clerk], activities })
  await runtime.actor(clerk, 'c').start({ prompt: 'Refund it' })
  await until(() => server.prompts[1])
  assert.deepEqual([runs, server.prompts[1]!.at(-1)!.content], [[], 'replaced'])
})

test('an entry from before format 12 replays with the source that the call had then', () => {
  const { logic } = defineAgent({ type: 'clerk', version: '1', model: 'openai/gpt-5' })[behavior]
  const sourcesAt = (written: number) => {
    const formats = { format: written, adoptsChange: () => true }
    const context = { self: 'clerk/c', parent: undefined, seq: 1, at: 0, seed: 1, formats }
    const { state } = logic.initial({ prompt: 'Refund it' }, context)
    const step = {
      parts: [{ type: 'tool-refund', toolCallId: 'a', state: 'input-available', input: {} }],
      calls: [{ toolCallId: 'a', toolName: 'refund', state: 'ready', runner: 'execute', replay: 'never' }],
      updates: [],
      tokens: [1, 1],
    }
    const output = { usage: noUsage(), step }
    const { effects } = logic.step(state, { type: 'done', id: 'model', output } as never, context)
    return effects.flatMap(effect => (effect.type === 'invoke' ? effect.src : []))
  }
  assert.deepEqual(sourcesAt(PAST_FORMAT_OF.onceTools - 1), ['tool:refund'])
  assert.deepEqual(sourcesAt(PAST_FORMAT_OF.onceTools), ['tool:refund (once)'])
})
