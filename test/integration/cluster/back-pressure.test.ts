/**
 * Back pressure in a cluster: a sender gets a typed error or waits, memory stays bounded, and accepted commands are
 * applied once there is capacity, or a member, again.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { OverloadedError, PerdureError, TooLargeError } from '#actors/errors/errors.ts'
import type { ClusterApi } from '#runtime/api/nats/cluster-api.ts'
import type { Client } from '#runtime/index.ts'
import { freeze, thaw } from '#test/support/faults/processes.ts'
import { counter, ticker } from '#test/support/faulty-actors.ts'
import { FaultyMembers } from '#test/support/faulty-members.ts'
import { managerOf } from '#test/support/nats/nats-fixture.ts'
import { stopwatch, TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const MIB = 1024 * 1024

/** The outcome of sending a command. */
interface Sent {
  readonly key: string
  readonly id: string
  readonly code: string
  readonly error?: unknown
}

function sending(client: Client, key: string, id: string, pad: number): Promise<Sent> {
  return client
    .actor(counter, key)
    .send({ type: 'ADD', pad: 'x'.repeat(pad) }, { id })
    .then(
      () => ({ key, id, code: 'ok' }),
      (error: unknown) => ({
        key,
        id,
        code: error instanceof PerdureError ? error.code : String(error),
        error,
      }),
    )
}

/** The command ids in an actor's history, with repetitions, without the id of its start. */
async function appliedTo(api: ClusterApi, key: string): Promise<string[]> {
  const entries = await until(() => api.history({ address: `counter/${key}` }))
  return entries.map(entry => entry.command.commandId).filter(id => !id.endsWith('.start'))
}

async function assertOnce(api: ClusterApi, sent: readonly Sent[], isDone: (sent: Sent) => boolean) {
  for (const key of new Set(sent.map(one => one.key))) {
    const wanted = sent.filter(one => one.key === key && isDone(one)).map(one => one.id)
    const applied = await until(async () => {
      const found = await appliedTo(api, key)
      return wanted.every(id => found.includes(id)) ? found : undefined
    })
    assert.equal(new Set(applied).size, applied.length, `${key}: one was applied twice`)
  }
}

const codesOf = (sent: readonly Sent[]) => [...new Set(sent.map(one => one.code))].sort()

const residentBytes = (pid: number) =>
  1024 * Number(/VmRSS:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1])

test("while the member is frozen a client's buffer is bounded; accepted commands apply once", async t => {
  const members = await FaultyMembers.on(t, { name: 'frozen', shards: 2 })
  const member = await members.start('m0')
  const bounds = { inboxBytesMax: 4 * MIB }
  const client = await members.client(bounds)
  const { api } = await members.reach()
  await client.actor(counter, 'k-0').ask({ type: 'ADD' }, { id: 'before' })
  await freeze(member)
  const sends = Array.from({ length: 400 }, (_, n) => sending(client, `k-${n % 40}`, `s-${n}`, 32 * 1024))
  const refused = (await Promise.all(sends.slice(-40).map(send => Promise.race([send])))).filter(
    one => one.code !== 'ok',
  )
  assert.equal(refused.length, 40)
  assert.ok(refused[0]!.error instanceof OverloadedError, String(refused[0]!.error))
  assert.match(refused[0]!.error.message, /unanswered commands is full: 4194304 are waiting already/)
  await thaw(member)
  const sent = await Promise.all(sends)
  assert.deepEqual(codesOf(sent), ['Overloaded', 'ok'])
  const accepted = sent.filter(one => one.code === 'ok')
  t.diagnostic(`${accepted.length} of ${sent.length} accepted while nobody answered`)
  assert.ok(accepted.length * 32 * 1024 > 3 * MIB && accepted.length * 32 * 1024 < 6 * MIB)
  await assertOnce(api, sent, one => one.code === 'ok')
  for (const key of new Set(sent.map(one => one.key)))
    for (const id of await appliedTo(api, key))
      assert.ok(id === 'before' || accepted.some(one => one.id === id), `${id} was refused and applied`)
})

test('a full command stream refuses new commands, applies stored ones, and recovers with room', async t => {
  // Longer than a busy server takes to acknowledge a command.
  const clusterAnswerMs = 3_000
  // A purge of applied commands would make room while the stream is expected to be full.
  const limits = { commandsPurgeMs: TIMEOUT_MS }
  const members = await FaultyMembers.on(t, { name: 'full', shards: 2, limits })
  const member = await members.start('m0')
  const client = await members.client({ clusterAnswerMs })
  const { api, reach } = await members.reach()
  const jsm = await managerOf(reach.connection.nc)
  const stream = reach.layout.names.commandsStream
  await client.actor(counter, 'k-0').ask({ type: 'ADD' }, { id: 'before' })
  await jsm.streams.update(stream, { max_bytes: 2 * MIB })
  await freeze(member)
  const sends = Array.from({ length: 100 }, (_, n) => sending(client, `k-${n % 20}`, `s-${n}`, 64 * 1024))
  const first = await Promise.any(
    sends.map(async send => {
      const one = await send
      if (one.code === 'ok') throw new Error('accepted')
      return one
    }),
  )
  assert.ok(first.error instanceof OverloadedError, String(first.error))
  assert.deepEqual(
    [first.error.retryable, first.error.details?.max, first.error.message.includes(stream)],
    [true, 2 * MIB, true],
  )
  // By then the client has resent the accepted commands to the full stream. That must not fail them.
  await delay(1.5 * clusterAnswerMs)
  await thaw(member)
  const sent = await Promise.all(sends)
  assert.deepEqual(codesOf(sent), ['Overloaded', 'ok'])
  await assertOnce(api, sent, one => one.code === 'ok')
  for (const key of new Set(sent.map(one => one.key))) {
    const refused = sent.filter(one => one.key === key && one.code !== 'ok').map(one => one.id)
    const applied = await appliedTo(api, key)
    assert.deepEqual(
      refused.filter(id => applied.includes(id)),
      [],
      'refused, and applied all the same',
    )
  }
  // Reads work while the stream is full. After its limit is raised, the refused commands are sent again.
  assert.notEqual(await client.actor(counter, 'k-0').getSnapshot(), undefined)
  assert.equal((await sending(client, 'k-0', 'still', 64 * 1024)).code, 'Overloaded')
  await jsm.streams.update(stream, { max_bytes: 64 * MIB })
  const again = await Promise.all(
    sent.filter(one => one.code !== 'ok').map(one => sending(client, one.key, one.id, 64 * 1024)),
  )
  assert.deepEqual(codesOf(again), ['ok'])
  await assertOnce(api, sent, () => true)
})

test('an oversized command is refused with its size and the limit, and never reaches its actor', async t => {
  const maxPayloadBytes = 600 * 1024
  const members = await FaultyMembers.on(t, { name: 'large', shards: 2 }, { maxPayloadBytes })
  await members.start('m0')
  const client = await members.client()
  // The client's own limit applies first: a payload must fit through every stage on its way.
  const tooLarge = await sending(client, 'large', 'large', 650 * 1024)
  assert.ok(tooLarge.error instanceof TooLargeError, String(tooLarge.error))
  assert.match(tooLarge.error.message, /^counter\/large: .* has \d{6} bytes, at most \d{6} are allowed/)
  // The event and the input each fit, but together they exceed the message size.
  const { api } = await members.reach()
  const together = { pad: 'x'.repeat(350 * 1024) }
  const error = await api
    .ask({ address: 'counter/large', event: { type: 'ADD', ...together }, start: { input: together } })
    .then(
      () => assert.fail('it was taken'),
      (failure: unknown) => failure,
    )
  assert.ok(error instanceof TooLargeError, String(error))
  const { bytes, bytesMax } = error.details as { bytes: number; bytesMax: number }
  assert.ok(
    bytes > 700 * 1024 && bytesMax < maxPayloadBytes && bytesMax > 590 * 1024,
    `${bytes} of ${bytesMax}`,
  )
  // A command within the client's limits can still be refused by the stream's limit.
  const { reach } = await members.reach()
  const jsm = await managerOf(reach.connection.nc)
  await jsm.streams.update(reach.layout.names.commandsStream, { max_msg_size: 100_000 })
  const byServer = await sending(client, 'large', 'server', 200_000)
  assert.ok(byServer.error instanceof TooLargeError, String(byServer.error))
  assert.equal(byServer.error.details?.bytesMax, 100_000)
  assert.equal(await client.actor(counter, 'large').getSnapshot(), undefined)
  assert.equal((await sending(client, 'large', 'small', 100)).code, 'ok')
})

test('while NATS is down calls wait up to their limit; a member stays small and then resumes', async t => {
  const awayMs = Number(process.env.PERDURE_NATS_AWAY_MS ?? 6_000)
  const members = await FaultyMembers.on(t, { name: 'away', shards: 4 })
  const child = await members.start('m0')
  const patient = await members.client()
  const { api } = await members.reach()
  for (let n = 0; n < 20; n++) await patient.actor(ticker, `t-${n}`).start(undefined)
  await patient.actor(counter, 'k-0').ask({ type: 'ADD' }, { id: 'before' })
  const impatient = await members.client({ remoteAwayMsMax: 2_000 })
  const ticksOf = async () => (await until(() => patient.actor(ticker, 't-0').getSnapshot()))!.context.ticks
  await members.server.kill()
  const elapsedMs = stopwatch()
  const before = residentBytes(child.pid!)
  const waiting = Array.from({ length: 50 }, (_, n) => sending(patient, `k-${n % 10}`, `p-${n}`, 10_000))
  const told = await Promise.all([
    ...Array.from({ length: 20 }, (_, n) => sending(impatient, `i-${n}`, `i-${n}`, 10_000)),
    impatient
      .actor(counter, 'k-0')
      .getSnapshot()
      .then(
        () => assert.fail('nobody is there'),
        (error: PerdureError) => ({ key: '', id: 'read', code: error.code, error }),
      ),
  ])
  const toldMs = elapsedMs()
  assert.deepEqual(codesOf(told), ['Unavailable'])
  assert.ok(told.every(({ error }) => (error as PerdureError).retryable))
  assert.ok(toldMs >= 2_000, `told after ${toldMs} ms`)
  await delay(Math.max(0, awayMs - toldMs))
  const grown = residentBytes(child.pid!) - before
  await members.server.restart()
  const back = performance.now()
  const sent = await Promise.all(waiting)
  assert.deepEqual(codesOf(sent), ['ok'])
  t.diagnostic(
    `told after ${toldMs} ms; member grew by ${Math.round(grown / MIB)} MiB in ${awayMs} ms; ` +
      `all applied ${Math.round(performance.now() - back)} ms after NATS was back`,
  )
  assert.ok(grown < 64 * MIB, `the member grew by ${grown} bytes`)
  await assertOnce(api, sent, () => true)
  // Running actors continue, in the same process.
  const ticks = await ticksOf()
  await until(async () => ((await ticksOf()) > ticks ? true : undefined))
  assert.deepEqual(members.deaths, [])
})
