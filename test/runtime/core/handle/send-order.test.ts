/** Commands of one client to one actor keep their order behind an asynchronous schema. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { connect, createRuntime } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { person } from '#test/support/note-taker.ts'
import { assertSendOrder, basket, hold } from '#test/support/send-order.ts'

test('in the test runtime', async () => {
  await using runtime = await createTestRuntime({ actors: [basket] })
  await assertSendOrder(runtime, 'test')
})

test('embedded, and through the control socket', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-order-'))
  t.after(() => rmSync(path, { recursive: true, force: true }))
  await using runtime = await createRuntime({ actors: [basket], path })
  await using client = await connect({ actors: [basket], path })
  await assertSendOrder(runtime, 'embedded')
  await assertSendOrder(client, 'remote')

  // More than the client has connections open, and some that take longer to arrive.
  const handle = client.actor(basket, 'many')
  const items = Array.from({ length: 100 }, (_, index) => `${index}`.padEnd(index % 40 === 1 ? 100_000 : 0))
  await Promise.all([
    handle.start({ first: 'first' }),
    ...items.map(item => handle.send({ type: 'PLAIN', item })),
    handle.send({ type: 'END' }),
  ])
  assert.deepEqual((await handle.output()).slice(1).map(Number), items.map(Number))
})

test('through the control socket, while the runtime is restarted', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-order-'))
  t.after(() => rmSync(path, { recursive: true, force: true }))
  await using first = await createRuntime({ actors: [basket], path })
  await using client = await connect({ actors: [basket], path, limits: { remoteAwayMsMax: 600_000 } })
  const handle = client.actor(basket, 'a')
  await handle.start({ first: 'first' })
  const items = Array.from({ length: 40 }, (_, index) => `${index}`)
  const sent = [...items.map(item => handle.send({ type: 'PLAIN', item })), handle.send({ type: 'END' })]

  await sent[3]
  await first.close()
  await using _second = await createRuntime({ actors: [basket], path })
  await Promise.all(sent)
  assert.deepEqual(await handle.output(), ['first', ...items])
})

test('a fork in this process has the sends before it, and not those after it', async () => {
  await using runtime = await createTestRuntime({ actors: [basket] })
  const handle = runtime.actor(basket, 'a')
  await handle.start({ first: 'first' })
  const [, { snapshot }] = await Promise.all([
    handle.send({ type: 'PLAIN', item: 'before' }),
    handle.fork('b'),
    handle.send({ type: 'PLAIN', item: 'after' }),
  ])
  assert.deepEqual(snapshot.context.items, ['first', 'before'])
})

test('a check that never ends times out, and the next command is sent', async () => {
  await using runtime = await createTestRuntime({ actors: [basket] })
  const handle = runtime.actor(basket, 'a')
  await handle.start({ first: 'first' })
  const end = hold('late')
  const late = assert.rejects(handle.ask({ type: 'CHECKED', item: 'late' }, { timeoutMs: 1000 }), {
    code: 'Timeout',
    message: /asynchronous schema/,
  })
  const next = handle.send({ type: 'PLAIN', item: 'next' })
  await runtime.advance(1000)
  await Promise.all([late, next])
  end(true)
  await handle.send({ type: 'END' })
  assert.deepEqual(await handle.output(), ['first', 'next'])
})

test('operations wait behind a check, and later sends behind them', async () => {
  await using runtime = await createTestRuntime({ actors: [basket] })
  const handle = runtime.actor(basket, 'a')
  await handle.start({ first: 'first' })
  await Promise.all([
    handle.send({ type: 'CHECKED', item: 'checked' }),
    handle.quarantine('to look'),
    handle.release(),
    handle.send({ type: 'PLAIN', item: 'plain' }),
    handle.cancel('enough'),
  ])
  const commands = []
  for await (const { command } of handle.history())
    commands.push(command.kind === 'operator' ? command.order.type : command.kind)
  assert.deepEqual(commands, ['start', 'message', 'quarantine', 'release', 'message', 'cancel'])
})

test('an erasure through the control socket follows the commands that wait in the client', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-order-'))
  t.after(() => rmSync(path, { recursive: true, force: true }))
  await using runtime = await createRuntime({ actors: [person], path })
  await using client = await connect({ actors: [person], path })
  const handle = client.actor(person, 'ann')
  const notes = () => Array.from({ length: 100 }, () => handle.send({ type: 'NOTE', text: 'private' }))

  await Promise.all([...notes(), handle.erase()])
  assert.equal(await runtime.actor(person, 'ann').getSnapshot(), undefined)
})
