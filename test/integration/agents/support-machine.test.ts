/** The support agent of `examples/agents/support`, with OpenAI's package against a server on loopback. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  type Answer,
  type ChatRequest,
  callsTools,
  hangs,
  startModelServer,
  status,
} from '#examples/agents/model-server.ts'
import { scriptedAnswer } from '#examples/agents/scripted-answers.ts'
import { connect, createRuntime } from '#runtime/index.ts'
import { createTestRuntime, explore } from '#runtime/tools/testing/index.ts'
import { Listener } from '#test/runtime/addons/inspector/orders.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { connectionTo, jetstreamOf, serverFor } from '#test/support/nats/nats-fixture.ts'
import { COMPLAINT, supportAt, THANKS } from '#test/support/support-agent.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

/** @param override may answer in place of the script, for a request such as `model 1` or `refund 2` */
async function startWorld(t: TestContext, override: (request: string) => Answer | false = () => false) {
  const requests: ChatRequest[] = []
  const refunds: string[] = []
  const server = await startModelServer((body, path) =>
    path === '/refund'
      ? override(`refund ${refunds.push(String(body))}`) || (response => response.end())
      : override(`model ${requests.push(body)}`) || scriptedAnswer(body),
  )
  t.after(() => server[Symbol.asyncDispose]())
  const offers = () => requests.map(({ tools = [] }) => tools.map(tool => tool.function.name).join())
  return { url: server.url, support: supportAt(server.url), requests, refunds, offers }
}

async function startChat(...[t, override]: Parameters<typeof startWorld>) {
  const world = await startWorld(t, override)
  const runtime = await createTestRuntime({
    actors: [world.support],
    activityWaitMs: TIMEOUT_MS,
    logger: listeningLogger(),
  })
  t.after(() => runtime.stop())
  return { ...world, runtime, chat: runtime.actor(world.support, 'ann') }
}

test('an approval counts for one call, and the deadline denies the next', async t => {
  const calls = callsTools(...['o-1', 'o-1', 'o-9', 'o-2'].map(order => ['refund', { order }] as const))
  const { runtime, chat, refunds, requests } = await startChat(t, request => request === 'model 2' && calls)
  await chat.send(COMPLAINT)
  await chat.send(THANKS)
  const { toolCallId } = (await chat.waitFor('approval')).context.calls[0]!
  await chat.send({ type: 'APPROVE', toolCallId })
  await runtime.advance('23h')
  assert.equal((await chat.ask({ type: 'APPROVE', toolCallId })).handled, false)
  await runtime.advance('1h')
  assert.equal(refunds.length, 1)
  const [answer, thanks] = requests.at(-1)!.messages.slice(-2)
  assert.match(answer!.content!, /^The order is refunded\.( That order was not looked up.*){2} Nobody has/)
  assert.equal(thanks!.content, THANKS.text)
})

test('the turns are limited, a tool that is not offered does not run, and a failure ends only one answer', async t => {
  const { runtime, chat, offers } = await startChat(t, request =>
    request === 'model 1' ? status(400) : callsTools(['refund', { order: 'o-1' }]),
  )
  await chat.send(THANKS)
  await chat.send(COMPLAINT)
  await runtime.advance('1h')
  assert.deepEqual(offers(), [...Array(5).fill('findOrder'), ''])
  assert.equal((await chat.getSnapshot())?.value, 'idle')
})

test('whatever explore disturbs, the refund is paid once and no message is lost', async t => {
  const { support, requests, refunds } = await startWorld(t)
  const disturbances = await explore(
    () => {
      requests.length = refunds.length = 0
      return {
        actors: [support],
        activityWaitMs: TIMEOUT_MS,
        async scenario(runtime) {
          const chat = runtime.actor(support, 'ann')
          await chat.send(COMPLAINT)
          await chat.send(THANKS)
          const { context } = await chat.waitFor(state => state.matches('approval') || state.matches('idle'))
          for (const { toolCallId } of context.calls) await chat.send({ type: 'APPROVE', toolCallId })
          await runtime.advance('1h')
        },
        async check(runtime, { disturbance }) {
          await runtime.advance('1h')
          const { context, value } = (await runtime.actor(support, 'ann').getSnapshot())!
          assert.equal(new Set(refunds).size, context.refunded.length, 'the agent and the shop disagree')
          if (disturbance?.kind === 'cancel') return assert.equal(value, 'closed')
          assert.equal(value, 'idle')
          assert.equal(context.messages.filter(({ role }) => role === 'user').length, 2)
          if (disturbance?.kind === 'fail') return
          assert.deepEqual(context.refunded, ['o-1'])
          const lengths = requests.map(({ messages }) => messages.length)
          assert.deepEqual([...new Set(lengths)], [2, 5, 7, 9])
          assert.ok(lengths.length <= 5, 'more than the disturbed call was repeated')
        },
      }
    },
    { outages: true, lostReplies: true, onProgress() {} },
  )
  assert.equal(new Set(disturbances.map(({ kind }) => kind)).size, 5)
  t.diagnostic(`${disturbances.length} runs`)
})

test('kills repeat only the interrupted calls, and keep a deferred message', async t => {
  const { path, remove } = temporaryDirectory()
  const { url, support, requests, refunds } = await startWorld(
    t,
    request => ['model 2', 'refund 1'].includes(request) && hangs,
  )
  const start = () =>
    ChildProgram.start(new URL('../../support/support-agent.ts', import.meta.url), [path, url])
  let child = await start()
  t.after(() => child.end().then(remove))
  await using client = await connect({ actors: [support], path, limits: testLimits })
  const chat = client.actor(support, 'ann')
  await chat.send(COMPLAINT)
  await until(() => requests[1])
  await chat.send(THANKS)
  child = await child.end().then(start)
  const { toolCallId } = (await chat.waitFor('approval')).context.calls[0]!
  await chat.send({ type: 'APPROVE', toolCallId })
  await until(() => refunds[0])
  child = await child.end().then(start)
  await chat.waitFor(({ context }) => context.messages.length === 9)
  assert.deepEqual(
    requests.map(({ messages }) => messages.length),
    [2, 5, 5, 7, 9],
  )
  assert.deepEqual(refunds, [refunds[0], refunds[0]])
})

test('it gets its messages over NATS, and its states reach the inspector', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const { support, offers, refunds } = await startWorld(t)
  const { url: servers } = await serverFor(t)
  await using member = await createRuntime({
    actors: [support],
    path,
    cluster: { servers },
    inspect: { actors: ['support/ann'], port: 0 },
    limits: testLimits,
  })
  using viewer = await Listener.open(member.inspectUrl!.replace(/^http/, 'ws'))
  const stream = jetstreamOf(await connectionTo(t, servers))
  const publish = (event: object) => stream.publish('perdure.cmd.support.ann', JSON.stringify(event))
  await publish(COMPLAINT)
  await publish(THANKS)
  await viewer.until(heard => heard.type === '@xstate.actor', 'the agent')
  const { toolCallId } = (await member.actor(support, 'ann').waitFor('approval')).context.calls[0]!
  await publish({ type: 'APPROVE', toolCallId })
  await publish({ type: 'CLOSE' })
  for (const state of ['identifying', 'lookingUp', 'resolving', 'approval', 'refunding', 'closed'])
    await viewer.until(heard => heard.type === '@xstate.snapshot' && heard.snapshot.value === state, state)
  assert.deepEqual(offers(), ['findOrder', ...Array(3).fill('findOrder,refund')])
  assert.equal(refunds.length, 1)
})
