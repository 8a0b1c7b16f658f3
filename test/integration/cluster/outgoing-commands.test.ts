/** Batching of the commands that a client sends in one turn of the event loop, on a real server. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { type Limits, limitsWith, limits as usual } from '#actors/limits/limits.ts'
import { ClusterClient } from '#cluster/client/cluster-client.ts'
import { OutgoingCommands } from '#cluster/client/outgoing-commands.ts'
import { Requests } from '#cluster/requests/requests.ts'
import {
  commandGroupAddress,
  commandMessage,
  encodeCommand,
  groupedCommand,
  packCommands,
} from '#cluster/wire/command-message.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { freeze, thaw } from '#test/support/faults/processes.ts'
import { strict } from '#test/support/http-fixture.ts'
import { eventsFor, type InboxFixture, inboxFixture, numbers } from '#test/support/nats/inbox-fixture.ts'
import { RepairFixture } from '#test/support/repair-fixture.ts'
import { REQUEST_TIMEOUT_MS, TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

function outgoing(t: TestContext, { connection, layout }: InboxFixture, given: Partial<Limits> = {}) {
  const clock = new SystemClock()
  const limits = limitsWith({ clusterAckMs: REQUEST_TIMEOUT_MS, ...given })
  const requests = new Requests({ nc: connection.nc, replyPrefix: 'perdure.r.me', clock, limits })
  t.after(() => requests.close())
  const commands = new OutgoingCommands({ connection, layout, id: 'me', requests, clock, limits })
  return {
    clock,
    commands,
    add: (shard: number, command: ReturnType<typeof eventsFor>[number]) =>
      commands.add(shard, encodeCommand(command), { stored() {}, failed() {} }),
  }
}

async function storedIn({ jsm, layout }: InboxFixture): Promise<number> {
  return (await jsm.streams.info(layout.names.commandsStream)).state.messages
}

test('commands of one turn form one message per shard, in order; a reader can resume inside it', async t => {
  const fixture = await inboxFixture(t)
  const { add } = outgoing(t, fixture)
  const ours = eventsFor(0, 30)
  const sent = ours.flatMap((command, index) => [
    add(0, command),
    ...(index === 3 ? [add(1, eventsFor(1, 1)[0]!)] : []),
  ])
  const sequences = await Promise.all(sent.map(async one => (await one.stored()).seq))
  assert.deepEqual([...new Set(sequences)].length, 2)
  assert.equal(await storedIn(fixture), 2)

  const read = fixture.read()
  await read.start()
  const deliveries = await read.until(30)
  assert.deepEqual(
    deliveries.map(one => one.command),
    ours,
  )
  const other = fixture.read({ shard: 1 })
  await other.start()
  assert.deepEqual((await other.until(1))[0]?.command, eventsFor(1, 1)[0])

  for (const at of [0, 11, 28]) {
    const { inbox, sequence, hash, index } = deliveries[at]!.inboxPosition!
    const again = fixture.read()
    await again.start({ inbox, sequence, hash, index: index! })
    const rest = await again.until(29 - at)
    assert.deepEqual(
      rest.map(one => one.command.commandId),
      numbers(29 - at, at + 1),
    )
  }
  assert.equal(deliveries.at(-1)?.inboxPosition?.index, undefined)
})

test('commands beyond the limit of a message are split into several, and all are read in order', async t => {
  const fixture = await inboxFixture(t, { clusterInboxCommandsMax: 40 })
  const { add } = outgoing(t, fixture, { clusterParcelCommandsMax: 10 })
  const commands = eventsFor(0, 95)
  await Promise.all(commands.map(one => add(0, one).stored()))
  assert.equal(await storedIn(fixture), 10)
  const read = fixture.read()
  await read.start()
  await read.until(95)
  assert.deepEqual(read.ids, numbers(95))
})

test('large commands that follow each other share messages, since each message waits for the one before', async t => {
  const fixture = await inboxFixture(t)
  const { commands } = outgoing(t, fixture)
  const event = { type: 'NOTE', text: 'x'.repeat(40_000) }
  const sent = eventsFor(0, 32).map((one, index) =>
    commands.add(0, encodeCommand({ ...one, event } as typeof one), { stored() {}, failed() {} }, index > 0),
  )
  await Promise.all(sent.map(one => one.stored()))
  assert.equal(await storedIn(fixture), 3)
  const read = fixture.read()
  await read.start()
  await read.until(32)
  assert.deepEqual(read.ids, numbers(32))
})

test('an unacknowledged batch is resent unchanged, and stored once', async t => {
  const fixture = await inboxFixture(t)
  const { add } = outgoing(t, fixture, { clusterAckMs: 300 })
  await freeze(fixture.server)
  const sent = eventsFor(0, 5).map(one => add(0, one))
  try {
    for (const one of sent) await assert.rejects(one.stored(), /did not respond within 300 ms/)
  } finally {
    await thaw(fixture.server)
  }
  const sequences = await Promise.all(sent.map(async one => (await until(() => one.stored())).seq))
  assert.deepEqual(sequences, [1, 1, 1, 1, 1])
  assert.equal(await storedIn(fixture), 1)
})

test('a batch that the stream refused is resent on request', async t => {
  const fixture = await inboxFixture(t)
  const { add } = outgoing(t, fixture)
  const { jsm } = fixture
  const { commandsStream } = fixture.layout.names
  await jsm.streams.update(commandsStream, { max_bytes: 1 })
  const sent = eventsFor(0, 2).map(one => add(0, one))
  for (const one of sent) assert.match((await one.stored()).error?.description ?? '', /maximum bytes/)
  await jsm.streams.update(commandsStream, { max_bytes: -1 })
  assert.deepEqual(await Promise.all(sent.map(one => one.stored().then(({ seq }) => seq))), [1, 1])
  assert.equal(await storedIn(fixture), 1)
})

test('a batch with a command for another shard is refused entirely, as is a malformed batch', async t => {
  const fixture = await inboxFixture(t)
  const subject = fixture.layout.names.command(commandGroupAddress('order', 0, fixture.layout.shards))
  const [here, elsewhere] = [eventsFor(0, 1)[0]!, eventsFor(1, 1)[0]!]
  const items = [here, elsewhere].map(one =>
    groupedCommand(one.target, commandMessage(one, fixture.layout.names)),
  )
  await fixture.publish({ subject, headers: [], body: packCommands(items) })
  await fixture.publish({ subject, headers: [], body: Buffer.from('{}') })
  await fixture.send(here)
  const read = fixture.read()
  await read.start()
  const [wrong, none, last] = await read.until(3)
  for (const one of [wrong, none]) assert.match(one?.refusal?.message ?? '', /'\+\d+'/)
  assert.deepEqual([wrong?.wantsNoReply, none?.wantsNoReply], [true, true])
  assert.deepEqual([last?.command, last?.refusal], [here, undefined])
})

test('notStoredSince counts from the first unacknowledged send, not from before an idle period', async t => {
  const fixture = await inboxFixture(t)
  const { add, commands, clock } = outgoing(t, fixture, { clusterAckMs: 300 })
  const first = add(0, eventsFor(0, 1)[0]!)
  // A busy server may take longer than 300 ms.
  await until(() => first.stored())
  const stored = clock.elapsed()
  assert.ok(commands.notStoredSince >= stored)
  await until(() => clock.elapsed() > stored + 20 || undefined)
  await freeze(fixture.server)
  const sent = clock.elapsed()
  const late = add(0, eventsFor(0, 2)[1]!)
  try {
    await assert.rejects(late.stored(), /did not respond within 300 ms/)
    const since = commands.notStoredSince
    assert.ok(since >= sent && since < clock.elapsed(), `${since} after ${sent}`)
    await assert.rejects(late.stored(), /did not respond within 300 ms/)
    assert.equal(commands.notStoredSince, since)
  } finally {
    await thaw(fixture.server)
  }
  await until(() => late.stored())
  assert.ok(commands.notStoredSince > sent + 300)
})

test('batches of a restarted member are not taken for duplicates of its earlier batches', async t => {
  const fixture = await RepairFixture.open(t)
  // m1 keeps the shard throughout. After a takeover, lost commands would be resent, which would hide the bug.
  await fixture.start('m1')
  // Longer than the timeout of the asks, so that a batch dropped as a duplicate is not resent in time.
  const limits = { clusterAnswerMs: 2 * TIMEOUT_MS, clusterAnswerMsMax: 2 * TIMEOUT_MS }
  for (const total of [1, 2]) {
    const member = await fixture.start('m2', {}, limits)
    const asked = ['s-1', 's-2'].map(key =>
      member.actor(strict, key).ask({ type: 'ADD', n: 1 }, { timeoutMs: TIMEOUT_MS }),
    )
    for (const { snapshot } of await Promise.all(asked)) assert.equal(snapshot.context.n, total)
    await fixture.stop('m2')
  }
})

test('closing the client rejects pending commands at once', async t => {
  const fixture = await inboxFixture(t)
  const { connection, layout } = fixture
  const client = new ClusterClient({ connection, layout, id: 'me', clock: new SystemClock(), limits: usual })
  const [command] = eventsFor(0, 1)
  const asked = assert.rejects(client.command(command!, { timeoutMs: TIMEOUT_MS }), {
    code: 'Unavailable',
    message: /this client was closed/,
  })
  await until(async () => (await storedIn(fixture)) === 1 || undefined)
  client.close()
  await asked
})
