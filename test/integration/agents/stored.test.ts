/** Stored data of agents: older formats, upgrades, erasure. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { hasToolCall, isStepCount, tool } from 'ai'
import { z } from 'zod'
import { limits } from '#actors/limits/limits.ts'
import { callsTools, modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { chatMessages, defineAgent } from '#machines/agent/index.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime } from '#runtime/index.ts'
import { clockFrom, unpack } from '#test/released/archives.ts'
import { agentFixture } from '#test/support/agent-fixture.ts'
import { textOfMessages } from '#test/support/chat-page.ts'
import { staffReply } from '#test/support/chat-route.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

// The archive is a data directory with two agents of this definition: one has ended, one waits for the approval of 2 + 2.
test('agents that were stored in format 3 finish, and their histories replay', async t => {
  const path = unpack(t, 'formats/agents-format-3.tar.gz')
  await using server = await startModelServer([callsTools(['add', { a: 1, b: 4 }], ['add', {}]), says('5')])
  const clerk = defineAgent({
    type: 'clerk',
    version: '1',
    model: modelAt(server.url),
    tools: {
      add: tool({ inputSchema: z.object({ a: z.number(), b: z.number() }), execute: ({ a, b }) => a + b }),
    },
    toolApproval: { add: ({ a }) => (a > 1 ? 'user-approval' : 'approved') },
  })
  await using runtime = (await createRuntime({ actors: [clerk], path })) as EmbeddedRuntime
  assert.equal((await runtime.actor(clerk, 'ended').output()).text, '3')
  const actor = runtime.actor(clerk, 'waiting')
  const { toolCallId } = (await actor.getSnapshot())!.context.waiting[0]!
  await assert.rejects(
    actor.send({ type: 'TOOL_APPROVAL', toolCallId, approved: true, input: { a: 1, b: 1 } }),
    /before format 4/,
  )
  await actor.send({ type: 'TOOL_APPROVAL', toolCallId, approved: true, input: { a: 2, b: 2 } })
  assert.equal((await actor.output()).usage.totalTokens, 45)
  assert.deepEqual(
    server.prompts.map(one => one.at(-1)?.content),
    ['4', '5'],
  )
  assert.deepEqual(verifyJournal(runtime.shard.journal, new Bindings([clerk]), limits).differences, [])
})

// `long` has eight turns of 20 KB and a resumed answer. `waiting` waits for the approval of 2 + 2, with a message in its queue.
// `in-tool` and `in-model` were stopped during those calls.
test('conversations that were stored in format 4 continue, can be edited, and their histories replay', async t => {
  const prompts = new Map<unknown, unknown[]>()
  await using server = await startModelServer(({ messages }) => {
    const texts = messages.map(one => one.content?.slice(0, 8).replace(/\.+$/, ''))
    prompts.set(texts.at(-1), texts)
    return says(`re: ${texts.at(-1)}`)
  })
  const clerk = defineAgent({
    type: 'clerk',
    version: '1',
    model: modelAt(server.url),
    historyTokens: 30_000,
    tools: {
      add: tool({ inputSchema: z.object({ a: z.number(), b: z.number() }), execute: ({ a, b }) => a + b }),
      ask: tool({ inputSchema: z.object({}) }),
    },
  })
  const options = {
    actors: [clerk],
    path: unpack(t, 'formats/agents-format-4.tar.gz'),
    ...clockFrom('2026-12-26T12:00:00Z'),
  }
  await using runtime = (await createRuntime(options)) as EmbeddedRuntime
  const chat = (key: string) => runtime.actor(clerk, key)
  const idle = { until: 'idle' }
  const { toolCallId } = (await chat('waiting').getSnapshot())!.context.waiting[0]!
  await chat('waiting').ask({ type: 'TOOL_APPROVAL', toolCallId, approved: true }, idle)
  for (const key of ['in-tool', 'in-model']) await chat(key).waitFor('idle')
  await chat('long').ask({ type: 'MESSAGE', message: 'More' }, idle)
  await chat('long').ask({ type: 'MESSAGE', message: 'Edited', replaces: 'm1' }, idle)
  assert.deepEqual(Object.fromEntries(prompts), {
    4: ['Ask', undefined, 'yes', '4'],
    Queued: ['Ask', undefined, 'yes', '4', 're: 4', 'Queued'],
    7: ['Add', undefined, '7'],
    Hello: ['Stop me', 'Hello'],
    More: [
      'q3',
      'a3',
      'q4',
      'a4',
      'q5',
      'a5',
      'q6',
      'a6',
      'q7',
      'a7',
      'fails',
      undefined,
      'negative',
      '2',
      'resumed',
      'More',
    ],
    Edited: ['q0', 'a0', 'Edited'],
  })
  assert.deepEqual(Object.keys(await chat('ended').output()), ['text', 'output', 'usage'])
  assert.deepEqual(verifyJournal(runtime.shard.journal, new Bindings([clerk]), limits).differences, [])
})

// Each answer pays 80 after an approval, and asks a sub-agent that reaches its limit. `long` has three turns of 40 KB, whose approvals
// had an input of 20, which format 5 ignores. `fork` is its fork, without pages. `waiting` waits for its first approval.
test('conversations that were stored in format 5 continue by the present rules, and their histories replay', async t => {
  await using server = await startModelServer(() => says('Done'))
  const model = modelAt(server.url)
  const pay = tool({ inputSchema: z.object({ amount: z.number() }), execute: ({ amount }) => amount })
  const clerk = defineAgent({
    type: 'clerk',
    version: '1',
    model,
    tools: { pay, ask: tool({ inputSchema: z.object({}) }) },
    actors: {
      ask: defineAgent({ type: 'sub', version: '1', model, tools: { pay }, stopWhen: isStepCount(1) }),
    },
  })
  await using runtime = (await createRuntime({
    actors: [clerk],
    path: unpack(t, 'formats/agents-format-5.tar.gz'),
  })) as EmbeddedRuntime
  const chat = (key: string) => runtime.actor(clerk, key)
  const paid = async (key: string) =>
    (await chatMessages(chat(key)))
      .flatMap(one => one.parts)
      .flatMap(one => (one.type === 'tool-pay' ? one.output : []))
  const { toolCallId } = (await chat('waiting').getSnapshot())!.context.waiting[0]!
  const event = { type: 'TOOL_APPROVAL', toolCallId, approved: true, input: { amount: 20 } } as const
  const bindings = new Bindings([clerk])
  await chat('waiting').ask(event, { until: 'idle' })
  await chat('long').fork('copy')
  const { snapshot } = await chat('fork').ask({ type: 'MESSAGE', message: 'More' }, { until: 'idle' })
  assert.deepEqual(
    [await paid('waiting'), await paid('copy'), snapshot.context.error],
    [[20], [80, 80, 80], undefined],
  )
  assert.deepEqual(verifyJournal(runtime.shard.journal, bindings, limits).differences, [])
})

// Release 1.5 has stored this conversation, and has ignored the field `mode` of its messages: `append` for m1 and for
// an assistant's message, `dark` for the message that m2 has replaced, `queue` for m4, which has interrupted the call
// of m3, and `steer` for m5, which is queued behind the call of m4.
test('a conversation that was stored in format 11 replays without its modes, and takes new ones', async t => {
  await using server = await startModelServer([says('a4'), says('a5')])
  const clerk = defineAgent({
    type: 'clerk',
    version: '1',
    model: modelAt(server.url),
    tools: { pay: tool({ inputSchema: z.object({}), execute: () => 'paid' }) },
    toolApproval: { pay: 'user-approval' },
  })
  const path = unpack(t, 'formats/agents-format-11.tar.gz')
  await using runtime = (await createRuntime({ actors: [clerk], path })) as EmbeddedRuntime
  const chat = runtime.actor(clerk, 'c')
  const { snapshot } = await chat.ask(staffReply('reply', 'Ann here'))
  const { toolCallId } = snapshot.context.waiting[0]!
  await chat.ask({ type: 'TOOL_APPROVAL', toolCallId, approved: true }, { until: 'idle' })
  assert.equal(
    textOfMessages(await chatMessages(chat)),
    'm1 | a1 | m2 | a3 | m3 | [output-denied] | m4 | [output-available]a4 | m5 | a5 | Ann here',
  )
  assert.deepEqual(verifyJournal(runtime.shard.journal, new Bindings([clerk]), limits).differences, [])
})

test('the call of an answer tool that began to wait in format 5 gets its output', async t => {
  await using server = await startModelServer([])
  const solver = defineAgent({
    type: 'solver',
    version: '1',
    model: modelAt(server.url),
    tools: { done: tool({ inputSchema: z.object({}) }) },
    toolChoice: 'required',
    stopWhen: hasToolCall('done'),
  })
  const path = unpack(t, 'formats/answer-tool-format-5.tar.gz')
  await using runtime = (await createRuntime({ actors: [solver], path })) as EmbeddedRuntime
  const actor = runtime.actor(solver, 'waiting')
  const { toolCallId } = (await actor.waitFor('#waiting')).context.waiting[0]!
  await actor.send({ type: 'TOOL_OUTPUT', toolCallId, output: 'noted' })
  assert.equal((await actor.output()).finishReason, 'tool-calls')
  assert.equal(Object((await chatMessages(actor))[1]?.parts[1]).output, 'noted')
  assert.deepEqual(verifyJournal(runtime.shard.journal, new Bindings([solver]), limits).differences, [])
})

test('a model call that a fork runs again gets the older messages, though their copies take several commits', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using server = await startModelServer(Array(9).fill(says('x'.repeat(70_000))))
  const definition = defineAgent({ type: 'chat', version: '1', model: modelAt(server.url) })
  await using runtime = (await createRuntime({
    actors: [definition],
    path,
    limits: { commitCommandsMax: 2 },
  })) as EmbeddedRuntime
  const [chat, fork] = [runtime.actor(definition, 'c'), runtime.actor(definition, 'fork')]
  for (const message of ['1', '2', '3', '4']) await chat.ask({ type: 'MESSAGE', message }, { until: 'idle' })
  await chat.fork('fork', { atSeq: (await chat.getSnapshot())!.seq - 1, rerun: true })
  assert.deepEqual((await chatMessages(fork)).slice(0, 7), (await chatMessages(chat)).slice(0, 7))
  await fork.waitFor('idle')
  assert.deepEqual(server.prompts[4], server.prompts[3])
  assert.deepEqual(verifyJournal(runtime.shard.journal, new Bindings([definition]), limits).differences, [])
  for (const one of [chat, fork]) await one.erase()
  assert.deepEqual(runtime.shard.journal.list({ limit: 100 }), [])
})

test('a fork of more messages than one step can send is refused, and one of an earlier entry gets them all', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using server = await startModelServer(Array(9).fill(says('x'.repeat(250_000))))
  const definition = defineAgent({ type: 'chat', version: '1', model: modelAt(server.url) })
  await using runtime = await createRuntime({
    actors: [definition],
    path,
    limits: { stepSendsBytesMax: 1 << 20 },
  })
  const [chat, fork] = [runtime.actor(definition, 'c'), runtime.actor(definition, 'fork')]
  for (const message of '123') await chat.ask({ type: 'MESSAGE', message }, { until: 'idle' })
  const atSeq = (await chat.getSnapshot())!.seq
  await chat.fork('early', { id: 'repeated' })
  for (const message of '4567') await chat.ask({ type: 'MESSAGE', message }, { until: 'idle' })
  await chat.fork('early', { id: 'repeated' })
  await assert.rejects(chat.fork('fork'), { code: 'InvalidEvent', message: /exceed the 786432 bytes/ })
  for await (const letter of runtime.deadLetters.list()) assert.fail(letter.id)
  await chat.fork('fork', { atSeq })
  assert.deepEqual(await chatMessages(fork), (await chatMessages(chat)).slice(0, 6))
  const { snapshot } = await fork.ask({ type: 'MESSAGE', message: '8' }, { until: 'idle' })
  assert.equal(snapshot.context.error, undefined)
})

test('a conversation keeps its messages through an upgrade, and a reset rolls it back', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using server = await startModelServer(Array(4).fill(says('x'.repeat(70_000))))
  const model = modelAt(server.url)
  const v1 = defineAgent({ type: 'chat', version: '1', model })
  const v2 = defineAgent({ type: 'chat', version: '2', model, instructions: 'New', previous: [v1] })
  const idle = { until: 'idle' }
  {
    await using runtime = await createRuntime({ actors: [v1], path })
    for (const message of ['One', 'Two']) await runtime.actor(v1, 'c').ask({ type: 'MESSAGE', message }, idle)
  }
  await using runtime = await createRuntime({ actors: [v2], path })
  const chat = runtime.actor(v2, 'c')
  const { snapshot } = await chat.upgrade()
  await chat.ask({ type: 'MESSAGE', message: 'Mistake' }, idle)
  await chat.reset({ toSeq: snapshot.seq, reason: 'taken back' })
  await chat.ask({ type: 'MESSAGE', message: 'Three' }, idle)
  assert.deepEqual(
    server.prompts[3]?.map(one => one.content?.slice(0, 5)),
    ['New', 'One', 'xxxxx', 'Two', 'xxxxx', 'Three'],
  )
})

for (const how of ['expired', 'erased'])
  test(`an ${how} conversation loses all its messages; pruning its history removes none`, async () => {
    const settings = { idleMs: 3_600_000, retainMs: 0, keep: { entries: 2 } }
    await using fixture = await agentFixture(
      () => says('x'.repeat(70_000)),
      () => settings,
    )
    for (const message of ['One', 'Two', 'Three']) await fixture.say(message)
    await fixture.runtime.advance(600_000)
    assert.equal((await chatMessages(fixture.actor)).length, 6)
    const stored = () => fixture.runtime.engine.shard.journal.list({ limit: 100 })
    assert.ok(stored().length > 1)
    if (how === 'expired') await fixture.runtime.advance(3_600_000)
    else await fixture.actor.erase()
    assert.deepEqual(stored(), [])
  })
