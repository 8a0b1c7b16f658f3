import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { createClient } from '#runtime/addons/web/client.ts'
import { connect, type Runtime } from '#runtime/index.ts'
import { add, counter } from '#test/contracts/client.contract.ts'
import { nextActorContract } from '#test/contracts/next-actor.contract.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { noteTakerWith } from '#test/support/note-taker.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { TIMEOUT_MS, testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'
import { account, webFixture } from '#test/support/web-fixture.ts'

test('a stream fails if the next actor with its key has passed its position during an outage', async t => {
  const { path, remove } = temporaryDirectory()
  const options = { actors: [counter], path, limits: { ...testLimits, controlCloseMsMax: 50 } }
  let runtime = await createRuntime(options)
  const server = createServer((request, response) => runtime.handler(request, response))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const remote = await connect(options)
  const ending = new AbortController()
  t.after(async () => {
    ending.abort()
    server.close().closeAllConnections()
    await remote.close()
    await runtime.stop().finally(remove)
  })
  const addTo = async (host: Runtime, times: number) => {
    for (let n = 0; n < times; n++) await host.actor(counter, 'c').send(add(1))
  }
  await addTo(runtime, 1)
  const { signal } = ending
  const web = createClient<[typeof counter]>({ url, timeoutMs: TIMEOUT_MS })
  const streams = [remote.actor(counter, 'c'), web.actor('counter', 'c')]
    .flatMap((handle): AsyncIterable<unknown>[] => [
      handle.changes({ afterSeq: 1, signal }),
      handle.events({ after: '0', signal }),
    ])
    .map(stream => stream[Symbol.asyncIterator]())
  for (const stream of streams) await stream.next()

  await runtime.stop()
  const unreachable = await createRuntime({ ...options, control: false })
  await unreachable.actor(counter, 'c').erase()
  await addTo(unreachable, 3)
  await unreachable.stop()
  runtime = await createRuntime(options)
  for (const stream of streams) await assert.rejects(stream.next(), { code: 'NotFound' })
})

test('so does one that began at an id, and has had no item', async t => {
  const { runtime, server, clientWith } = await webFixture(t)
  const inside = runtime.actor(account, 'a')
  const note = async (times: number) => {
    for (let n = 0; n < times; n++) await inside.send({ type: 'NOTE' })
  }
  let opened = 0
  let outage: Promise<void> | undefined
  const handle = clientWith({
    async fetch(url, init) {
      await outage
      const response = await fetch(url, init)
      if (url.includes('after=')) opened++
      return response
    },
  }).actor('account', 'a')
  const failure = (stream: AsyncIterable<unknown>) =>
    assert.rejects(stream[Symbol.asyncIterator]().next(), { code: 'NotFound' })
  await note(1)
  const failures = [failure(handle.events({ after: '2', signal: t.signal }))]
  await until(() => opened === 1 || undefined)
  // The next actor passes the position of this stream, but not the entry that its own actor has reached.
  await note(5)
  failures.push(failure(handle.events({ after: '2', signal: t.signal })))
  await until(() => opened === 2 || undefined)
  server.closeAllConnections()
  outage = inside.erase().then(() => note(3))
  await Promise.all(failures)
})

test('over the control socket a pruned entry is an error, and readers of a replaced actor fail', async t => {
  const { path, remove } = temporaryDirectory()
  const person = noteTakerWith({ keep: { entries: 2 } })
  const limits = { ...testLimits, controlCloseMsMax: 50, retentionSweepMs: 10 }
  const options = { actors: [person], path, limits, logger: { warn() {}, error() {} } }
  let runtime = await createRuntime(options)
  const remote = await connect(options)
  t.after(async () => {
    await remote.close()
    await runtime.stop().finally(remove)
  })
  const note = () => runtime.actor(person, 'ann').send({ type: 'NOTE', text: 'hello' })
  const ann = remote.actor(person, 'ann')
  const events = ann.events({ after: '0', signal: t.signal })[Symbol.asyncIterator]()
  await note()
  await events.next()

  await runtime.stop()
  runtime = await createRuntime({ ...options, control: false })
  await runtime.actor(person, 'ann').erase()
  for (let sent = 0; sent < 8; sent++) await note()
  const stateAtTwo = () => runtime.actor(person, 'ann').getSnapshot({ atSeq: 2 })
  await until(() =>
    stateAtTwo().then(
      () => undefined,
      () => true as const,
    ),
  )
  await runtime.stop()
  runtime = await createRuntime(options)
  await assert.rejects(ann.getSnapshot({ atSeq: 2 }), { code: 'NotFound', message: /was pruned/ })
  await assert.rejects(events.next(), { code: 'NotFound', message: /another actor has its key/ })
})

test('an abort ends changes while its check waits for the runtime', async t => {
  const { path, remove } = temporaryDirectory()
  const options = { actors: [counter], path, limits: { ...testLimits, controlCloseMsMax: 50 } }
  const runtime = await createRuntime(options)
  const remote = await connect(options)
  t.after(async () => {
    await remote.close()
    await runtime.stop().finally(remove)
  })
  const handle = remote.actor(counter, 'c')
  await handle.send(add(1))
  const ending = new AbortController()
  const changes = handle.changes({ signal: ending.signal })[Symbol.asyncIterator]()
  // A command waits for the read of the starting point.
  await handle.send(add(1))
  await runtime.stop()
  const next = changes.next()
  setImmediate(() => ending.abort())
  assert.equal((await next).done, true)
})

test('readers of an embedded runtime tell a deleted actor from the next one', t => nextActorContract(t))
