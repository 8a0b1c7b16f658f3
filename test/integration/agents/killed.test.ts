/** Agents whose process is killed during a model call, an approval, a tool call and a stream. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import {
  type Answer,
  callsTools,
  hangs,
  says,
  startModelServer,
  status,
} from '#examples/agents/model-server.ts'
import { chatMessages, chatStream } from '#machines/agent/index.ts'
import { connect } from '#runtime/index.ts'
import { haltAfter, SHOW_ALL, StreamReader } from '#test/support/agent-fixture.ts'
import { agentsAt } from '#test/support/agent-program.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const succeeds: Answer = response => response.end('ok')
const script: Record<string, Answer[]> = {
  support: [
    hangs,
    callsTools(['refund', { id: 'o-1', amount: 80 }]),
    says('It is refunded', haltAfter(2)),
    says('It is refunded'),
  ],
  refund: [hangs, succeeds],
  coder: [callsTools(['research', { prompt: 'Find it' }]), hangs, says('Fixed')],
  researcher: [hangs, callsTools(['run', {}]), hangs, says('Found')],
  run: [hangs, succeeds],
}

test('only the call that a kill interrupted is repeated, a tool call under the same id', async t => {
  const { path, remove } = temporaryDirectory()
  const calls = Object.fromEntries(Object.keys(script).map(name => [name, [] as unknown[]]))
  await using server = await startModelServer((body, url) => {
    const name = url.split('/')[1]!
    return script[name]![calls[name]!.push(body) - 1] ?? status(400)
  })
  const counts = () => Object.fromEntries(Object.entries(calls).map(([name, all]) => [name, all.length]))
  const start = () =>
    ChildProgram.start(new URL('../../support/agent-program.ts', import.meta.url), [path, server.url])
  let child = await start()
  t.after(() => child.end().then(remove))
  const killAt = async (expected: Record<string, number>) => {
    await until(
      () => isDeepStrictEqual(counts(), expected) || undefined,
      () => JSON.stringify(counts()),
    )
    await child.end()
    child = await start()
  }
  const [support, coder] = agentsAt(server.url)
  await using client = await connect({ actors: [support, coder], path, limits: testLimits })
  const chat = client.actor(support, 'c')
  await chat.send({ type: 'MESSAGE', message: 'Refund o-1' })
  await client.actor(coder, 'x').start({ prompt: 'Fix the bug' })
  const reader = new StreamReader(chatStream(chat, SHOW_ALL))
  await killAt({ support: 1, refund: 0, coder: 1, researcher: 1, run: 0 })
  const { toolCallId } = (await chat.waitFor('#waiting')).context.waiting[0]!
  await killAt({ support: 2, refund: 0, coder: 1, researcher: 2, run: 1 })
  await chat.send({ type: 'TOOL_APPROVAL', toolCallId, approved: true, by: 'ann' })
  await killAt({ support: 2, refund: 1, coder: 1, researcher: 3, run: 2 })
  await reader.shows('It is')
  await killAt({ support: 3, refund: 2, coder: 2, researcher: 4, run: 2 })

  assert.deepEqual(await reader.message, (await chatMessages(chat))[1])
  assert.equal(
    reader.chunks.map(one => (one.type === 'text-delta' ? one.delta : '')).join(''),
    'It is refunded',
  )
  const { text, usage } = await client.actor(coder, 'x').output()
  assert.deepEqual([text, usage.totalTokens], ['Fixed', 60])
  assert.deepEqual(counts(), { support: 4, refund: 2, coder: 3, researcher: 4, run: 2 })
  assert.deepEqual(calls.refund, [toolCallId, toolCallId])
  assert.equal(new Set(calls.run).size, 1)
})

test('the long conversation of the examples continues after a kill', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const script: Answer[] = Array(101).fill(says('x'.repeat(1_000)))
  await using server = await startModelServer(script.with(80, () => first.end()))
  const program = new URL('../../../examples/agents/long-conversation.ts', import.meta.url)
  const start = () => new ChildProgram(program, ['--data', path, '--model-url', server.url])
  const first: ChildProgram = start()
  assert.equal(await first.ended(), 'SIGKILL')
  const second = start()
  assert.match(await second.ready(), /^200 messages/)
  assert.deepEqual([await second.ended(), server.requests.length], [0, 101])
})
