/** An inbox that reads a stream on a real server: delivery, and recovery when reading is interrupted. */
import assert from 'node:assert/strict'
import { cp, rename, rm } from 'node:fs/promises'
import { connect } from 'node:net'
import { suite, type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { encode } from '#actors/codec/codec.ts'
import { InvalidEventError, type PerdureError } from '#actors/errors/errors.ts'
import type { Command } from '#actors/model/command.ts'
import { readReply } from '#cluster/wire/reply.ts'
import {
  eventsFor,
  type InboxFixture,
  inboxFixture,
  keysIn,
  numbers,
} from '#test/support/nats/inbox-fixture.ts'
import { startNatsCluster } from '#test/support/nats/start-cluster.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const SENT = 'perdure.j.1.3.send.0'

/** Publishes over a raw socket, without the checks of a client library. */
async function publishRaw(fixture: InboxFixture, subject: string, head: string, body: string): Promise<void> {
  const socket = connect(fixture.server.port, '127.0.0.1')
  const bytes = Buffer.from(`NATS/1.0\r\n${head}\r\n\r\n`)
  socket.write('CONNECT {"headers":true,"verbose":false}\r\n')
  socket.write(`HPUB ${subject} ${bytes.length} ${bytes.length + body.length}\r\n${bytes}${body}\r\nPING\r\n`)
  await new Promise<void>(resolve => socket.on('data', data => String(data).includes('PONG') && resolve()))
  socket.destroy()
}

async function sendAll(fixture: InboxFixture, commands: readonly Command[]): Promise<void> {
  for (let from = 0; from < commands.length; from += 200)
    await Promise.all(commands.slice(from, from + 200).map(one => fixture.send(one)))
}

suite('an inbox of commands', () => {
  test('delivers the commands of its shard in order with their positions, and replies to asks', async t => {
    const fixture = await inboxFixture(t)
    const replies: [string, Uint8Array][] = []
    const read = fixture.read({ reply: (...reply) => replies.push(reply) })
    await read.start()
    const [tell, ask] = eventsFor(0, 2) as [Command, Command]
    await fixture.send(eventsFor(1, 1)[0]!)
    await fixture.send(tell)
    await fixture.send(ask, { replyTo: 'perdure.r.me.1' })
    const [first, second] = await read.until(2)
    assert.deepEqual([first?.command, second?.command], [tell, ask])
    assert.deepEqual([first?.wantsNoReply, second?.wantsNoReply], [true, false])
    assert.deepEqual([first?.inboxPosition?.sequence, second?.inboxPosition?.sequence], [2, 3])
    const refused = { ok: false, error: new InvalidEventError('order/o-1', 'a', 'b') } as const
    first?.respond(refused)
    second?.respond(refused)
    assert.deepEqual(
      replies.map(([subject]) => subject),
      ['perdure.r.me.1'],
    )
    const answer = readReply(replies[0]![1])
    assert.equal(answer.ok === false && answer.error.code, 'InvalidEvent')
  })

  test('refuses unreadable messages, and continues', async t => {
    const fixture = await inboxFixture(t)
    const read = fixture.read()
    await read.start()
    const key = keysIn(0).next().value
    await publishRaw(fixture, `perdure.cmd.order.${key}`, 'b(a)d k\u0001ey: x', '{"type":"ADD"}')
    await publishRaw(fixture, `perdure.cmd.order.${key}`, 'A: x', '{"type":')
    await sendAll(fixture, eventsFor(0, 1))
    const [headers, body, good] = await read.until(3)
    assert.match(headers?.refusal?.message ?? '', new RegExp(`order/${key}: expected valid NATS headers`))
    assert.match(
      body?.refusal?.message ?? '',
      new RegExp(`order/${key}: expected a body of application/json`),
    )
    assert.deepEqual([headers?.wantsNoReply, body?.wantsNoReply, good?.refusal], [true, true, undefined])
    // It can also resume from the position of an unreadable message.
    const next = fixture.read()
    await next.start(headers?.inboxPosition)
    assert.deepEqual(
      (await next.until(2)).map(one => one.inboxPosition?.sequence),
      [2, 3],
    )
  })

  test('keeps the order when admission checks finish out of order', async t => {
    const fixture = await inboxFixture(t)
    const waiting: ((verdict: PerdureError | undefined) => void)[] = []
    const read = fixture.read({
      admit: ({ commandId }) =>
        Number(commandId) % 2 === 0 ? new Promise(resolve => waiting.push(resolve)) : undefined,
    })
    await read.start()
    await sendAll(fixture, eventsFor(0, 20))
    await until(() => waiting.length >= 10 || undefined)
    assert.deepEqual(read.ids, [])
    const refusal = new InvalidEventError('order/o-1', 'a', 'b')
    for (const [index, decide] of waiting.reverse().entries()) decide(index === 9 ? refusal : undefined)
    const deliveries = await read.until(20)
    assert.deepEqual(read.ids, numbers(20))
    assert.deepEqual(
      deliveries.filter(one => one.refusal !== undefined),
      [deliveries[0]],
    )
  })

  test('reads ahead up to its limit, and reads more as commands are taken', async t => {
    const fixture = await inboxFixture(t, { clusterInboxCommandsMax: 100 })
    await sendAll(fixture, eventsFor(0, 1_000))
    const read = fixture.read()
    read.isTaking = false
    await read.start()
    await until(() => read.inbox.size >= 51 || undefined)
    // At most two pull requests of fifty messages each.
    await fixture.connection.nc.flush()
    assert.ok(read.inbox.size <= 100, `${read.inbox.size} are held`)
    assert.deepEqual(
      Array.from({ length: 3 }, () => read.inbox.shift()?.command.commandId),
      numbers(3),
    )
    read.isTaking = true
    read.takeAll()
    await read.until(997)
    assert.deepEqual(read.ids, numbers(997, 3))
  })

  test('limits its read-ahead in bytes too, but always admits one message', async t => {
    const fixture = await inboxFixture(t, { clusterInboxBytesMax: 10_000 })
    const [key] = keysIn(0)
    const large = numbers(20).map(
      (commandId): Command => ({
        kind: 'message',
        commandId,
        target: `order/${key}`,
        event: { type: 'ADD', text: 'x'.repeat(300_000) },
      }),
    )
    await sendAll(fixture, large)
    const read = fixture.read()
    read.isTaking = false
    await read.start()
    await until(() => read.inbox.size >= 1 || undefined)
    await fixture.connection.nc.flush()
    assert.ok(read.inbox.size <= 4, `${read.inbox.size} are held`)
    read.isTaking = true
    read.takeAll()
    await read.until(20)
    assert.deepEqual(read.ids, numbers(20))
  })

  test('delivers nothing once it is stopped, and deletes its consumer', async t => {
    // A consumer expires after some heartbeats, which this test does not wait for.
    const fixture = await inboxFixture(t, { clusterInboxHeartbeatMs: NEVER_MS })
    const read = fixture.read()
    read.isTaking = false
    await read.start()
    await sendAll(fixture, eventsFor(0, 5))
    await until(() => read.inbox.size >= 5 || undefined)
    await read.stop()
    assert.deepEqual([read.inbox.size, read.inbox.shift()], [0, undefined])
    await sendAll(fixture, eventsFor(0, 5, 5))
    // Stopping does not wait for the server to delete the consumer.
    const consumers = () => fixture.jsm.consumers.list(fixture.layout.names.commandsStream).next()
    await until(async () => (await consumers()).length === 0 || undefined)
    assert.deepEqual([read.inbox.size, await consumers()], [0, []])
  })
})

suite('an inbox that resumes reading', () => {
  async function read100(t: TestContext) {
    const fixture = await inboxFixture(t)
    await sendAll(fixture, eventsFor(0, 100))
    const read = fixture.read()
    await read.start()
    const deliveries = await read.until(100)
    return { fixture, read, placeOf: (id: number) => deliveries[id]!.inboxPosition! }
  }

  test('starts after the given position', async t => {
    const { fixture, placeOf } = await read100(t)
    const next = fixture.read()
    await next.start(placeOf(39))
    await next.until(60)
    assert.deepEqual(next.ids, numbers(60, 40))
  })

  test('refuses a recreated stream, and a stream that ends before its position', async t => {
    const { fixture, read, placeOf } = await read100(t)
    await read.stop()
    const { jsm } = fixture
    const { config } = await jsm.streams.info(fixture.layout.names.commandsStream)
    await jsm.streams.delete(config.name)
    await jsm.streams.add(config)
    await sendAll(fixture, eventsFor(0, 50, 7_000))
    await assert.rejects(fixture.read().start(placeOf(19)), {
      name: 'LogMismatchError',
      kind: 'another stream',
      message: /PERDURE_COMMANDS, shard 0: another stream: expected message 20 with hash [0-9a-f]{32}, found/,
    })
    await assert.rejects(fixture.read().start(placeOf(79)), {
      kind: 'gone backwards',
      message: /expected message 80, found a stream that ends at 50/,
    })
  })

  test('refuses a stream that was purged beyond its position, but not up to it', async t => {
    const { fixture, placeOf } = await read100(t)
    const { jsm } = fixture
    const stream = fixture.layout.names.commandsStream
    await jsm.streams.purge(stream, { seq: 41 })
    const next = fixture.read()
    await next.start(placeOf(39))
    await next.until(60)
    assert.deepEqual(next.ids, numbers(60, 40))
    await jsm.streams.purge(stream, { seq: 61 })
    await assert.rejects(fixture.read().start(placeOf(39)), {
      kind: 'purged',
      message: /expected message 40, the last one read, found a stream that starts at 61/,
    })
    await jsm.streams.purge(stream, { filter: fixture.layout.names.shardCommands(0) })
    await assert.rejects(fixture.read().start(placeOf(79)), { kind: 'purged' })
  })

  test('loses nothing and repeats nothing when its consumer is deleted', async t => {
    const { fixture, read } = await read100(t)
    const { jsm } = fixture
    const stream = fixture.layout.names.commandsStream
    for (let round = 1; round <= 3; round++) {
      for await (const { name } of jsm.consumers.list(stream)) await jsm.consumers.delete(stream, name)
      await sendAll(fixture, eventsFor(0, 100, round * 100))
      await read.until((round + 1) * 100)
    }
    assert.deepEqual(read.ids, numbers(400))
  })

  test('loses nothing and repeats nothing when its server is killed during reading', async t => {
    const { fixture, read } = await read100(t)
    for (let round = 1; round <= 2; round++) {
      const sending = eventsFor(0, 2_000, 100 + (round - 1) * 2_000)
      await sendAll(fixture, sending.slice(0, 1_000))
      await read.until(100 + (round - 1) * 2_000 + 10)
      await fixture.server.kill()
      await fixture.server.restart()
      await fixture.connection.connected()
      await sendAll(fixture, sending.slice(1_000))
      await read.until(100 + round * 2_000)
    }
    assert.deepEqual(read.ids, numbers(4_100))
  })

  test('loses nothing and repeats nothing when its server is frozen for a while', async t => {
    const { fixture, read } = await read100(t)
    process.kill(fixture.server.pid, 'SIGSTOP')
    t.after(() => fixture.server.runs && process.kill(fixture.server.pid, 'SIGCONT'))
    // Longer than the inbox tolerates missing heartbeats.
    await delay(2_500)
    process.kill(fixture.server.pid, 'SIGCONT')
    await sendAll(fixture, eventsFor(0, 100, 100))
    await read.until(200)
    assert.deepEqual(read.ids, numbers(200))
  })

  test('detects that the stream was recreated while it reads', async t => {
    const { fixture, read } = await read100(t)
    const { jsm } = fixture
    const { config } = await jsm.streams.info(fixture.layout.names.commandsStream)
    await jsm.streams.delete(config.name)
    await jsm.streams.add(config)
    const failure = (await read.failure) as Error
    assert.equal(failure.name, 'LogMismatchError')
    assert.match(failure.message, /gone backwards: expected message 100, found a stream that ends at 0/)
    await sendAll(fixture, eventsFor(0, 200, 1_000))
    assert.equal(read.ids.length, 100)
  })

  test('detects that its server restarted with an older store', async t => {
    const { fixture, read } = await read100(t)
    const kept = `${fixture.server.storeDir}-kept`
    await fixture.server.kill()
    await cp(fixture.server.storeDir, kept, { recursive: true })
    await fixture.server.restart()
    await fixture.connection.connected()
    await sendAll(fixture, eventsFor(0, 10, 100))
    await read.until(110)
    await fixture.server.kill()
    await rm(fixture.server.storeDir, { recursive: true, maxRetries: 20 })
    await rename(kept, fixture.server.storeDir)
    await fixture.server.restart()
    assert.match(
      ((await read.failure) as Error).message,
      /gone backwards: expected message 110, found a stream that ends at 100/,
    )
  })

  test('ends when its connection is closed', async t => {
    const { fixture, read } = await read100(t)
    await fixture.connection.close()
    assert.match(((await read.failure) as Error).message, /closed/)
  })
})

test('an inbox loses nothing and repeats nothing when the server of its consumer is killed', async t => {
  const cluster = await startNatsCluster()
  t.after(() => cluster.stop())
  const fixture = await inboxFixture(t, {}, cluster)
  const { jsm } = fixture
  const { nc } = fixture.connection
  const stream = fixture.layout.names.commandsStream
  await sendAll(fixture, eventsFor(0, 100))
  // The server places consumers arbitrarily. Retry until ours is on another server than our connection, so that only
  // missing heartbeats reveal its death.
  let read = fixture.read()
  for (;;) {
    await read.start()
    const [consumer] = await jsm.consumers.list(stream).next()
    const name = consumer?.cluster?.leader
    if (name !== undefined && name !== nc.info?.server_name) {
      await read.until(100)
      const monitored = await Promise.all(
        cluster.servers.map(async server => ({
          server,
          name: (await until(() => server.monitor('/varz'))).server_name,
        })),
      )
      await monitored.find(one => one.name === name)!.server.kill()
      break
    }
    await read.stop()
    read = fixture.read()
  }
  const rest = eventsFor(0, 500, 100)
  for (const command of rest) await fixture.send(command)
  await read.until(600)
  assert.deepEqual(read.ids, numbers(600))
})

test('of idle inboxes one asks for frequent heartbeats, and all read anew when it loses its consumer', async t => {
  const fixture = await inboxFixture(t)
  const stream = fixture.layout.names.commandsStream
  const heartbeatMs = new Map<string, number>()
  fixture.connection.nc.subscribe(`$JS.API.CONSUMER.MSG.NEXT.${stream}.*`, {
    callback: (_, request) => {
      const consumer = request.subject.split('.').at(-1)!
      heartbeatMs.set(consumer, request.json<{ idle_heartbeat: number }>().idle_heartbeat / 1e6)
    },
  })
  const frequent = () => [...heartbeatMs.keys()].filter(consumer => heartbeatMs.get(consumer) === 500)
  const reads = [0, 1, 2, 3].map(shard => fixture.read({ shard }))
  for (const read of reads) await read.start()
  await until(() => heartbeatMs.size === 4 || undefined)
  assert.deepEqual([...heartbeatMs.values()], [500, 7_500, 7_500, 7_500])

  await reads[0]!.stop()
  const successor = await until(() => frequent()[1])
  await fixture.send(eventsFor(1, 1)[0]!)
  await reads[1]!.until(1)

  await fixture.jsm.consumers.delete(stream, successor)
  await until(() => heartbeatMs.size >= 7 || undefined)
  for (const shard of [1, 2, 3]) await fixture.send(eventsFor(shard, 1, shard)[0]!)
  await Promise.all([reads[1]!.until(2), reads[2]!.until(1), reads[3]!.until(1)])
  assert.deepEqual(
    reads.map(read => read.ids),
    [[], ['0', '1'], ['2'], ['3']],
  )
})

suite('an inbox of commands from other shards', () => {
  test('delivers the commands of a message in order, and can resume inside a message', async t => {
    const fixture = await inboxFixture(t)
    const { js } = fixture
    const read = fixture.read({ kind: 'sends' })
    await read.start()
    const commands = eventsFor(0, 5).map(one => ({ ...one, sender: 'customer/c-1' }))
    await js.publish(SENT, encode(commands.slice(0, 3)))
    await js.publish('perdure.j.1.3.send.1', encode(commands))
    await js.publish('perdure.j.1.2.send.0', encode(commands.slice(3)))
    const deliveries = await read.until(5)
    assert.deepEqual(
      deliveries.map(one => one.command),
      commands,
    )
    assert.deepEqual(
      deliveries.map(({ inboxPosition }) => [inboxPosition?.sequence, inboxPosition?.index]),
      [
        [1, 1],
        [1, 2],
        [1, undefined],
        [3, 1],
        [3, undefined],
      ],
    )
    for (const [taken, { inboxPosition }] of deliveries.slice(0, 4).entries()) {
      const next = fixture.read({ kind: 'sends' })
      await next.start(inboxPosition)
      const rest = await next.until(4 - taken)
      assert.deepEqual(
        rest.map(one => one.command),
        commands.slice(taken + 1),
      )
      assert.deepEqual(
        rest.map(one => one.inboxPosition),
        deliveries.slice(taken + 1).map(one => one.inboxPosition),
      )
    }
  })

  test('refuses to resume inside a message that was purged', async t => {
    const fixture = await inboxFixture(t)
    const read = fixture.read({ kind: 'sends' })
    await read.start()
    const commands = eventsFor(0, 2).map(one => ({ ...one, sender: 'customer/c-1' }))
    await fixture.js.publish(SENT, encode(commands))
    const [first] = await read.until(2)
    await fixture.jsm.streams.purge(fixture.layout.names.journalStream)
    await assert.rejects(fixture.read({ kind: 'sends' }).start(first!.inboxPosition), { kind: 'purged' })
  })

  test('delivers an unreadable message as a refused command that can be stored', async t => {
    const fixture = await inboxFixture(t)
    const read = fixture.read({ kind: 'sends' })
    await read.start()
    await fixture.js.publish(SENT, 'nothing of ours')
    const [odd] = await read.until(1)
    assert.match(odd?.refusal?.message ?? '', /expected a list of commands from another shard, found/)
    assert.deepEqual([odd?.inboxPosition?.sequence, odd?.wantsNoReply], [1, true])
    encode(odd?.command)
  })
})
