/** The wire format of public requests, answered by a NATS micro service. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { connect, type NatsConnection } from '@nats-io/transport-node'
import { decode, encode } from '#actors/codec/codec.ts'
import type { Api } from '#actors/contract/contract.ts'
import { attemptToken } from '#actors/model/attempt-token.ts'
import { createRuntime } from '#runtime/compose.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { type NatsServer, startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { parcel, strict } from '#test/support/http-fixture.ts'
import { publicWire, requested } from '#test/support/public-wire.ts'

let server: NatsServer
let nc: NatsConnection
let api: Api
let end: () => Promise<void>
before(async () => {
  const path = await mkdtemp(join(tmpdir(), 'perdure-wire-'))
  const runtime = (await createRuntime({ actors: [parcel, strict], path, control: false })) as EmbeddedRuntime
  api = runtime.api
  server = await startNatsServer()
  nc = await connect({ servers: server.url })
  end = async () => {
    await nc.close()
    await server.stop()
    await runtime.stop()
    await rm(path, { recursive: true, maxRetries: 20 })
  }
})
after(() => end())

interface View {
  readonly id: string
  readonly value: unknown
  readonly context: Record<string, unknown>
  readonly status: string
  readonly seq: number
}

test('an actor is started, asked, read and terminated, and its history is read', async t => {
  await publicWire(t, server.url, api, { name: 'whole' })
  const born = await requested(nc, 'whole.ask.parcel.p-1', { type: '$start', input: { to: 'ann' } })
  assert.equal(born.head?.get('content-type'), 'application/json')
  assert.deepEqual([born.body.ok, born.body.created], [true, true])
  const asked = await requested(
    nc,
    'whole.ask.parcel.p-1',
    { type: 'APPROVE', by: 'bob' },
    { 'Nats-Msg-Id': 'parcel/p-1/approve-1', 'Perdure-Until': 'sent' },
  )
  const snapshot = asked.body.snapshot as View
  assert.deepEqual(
    [asked.body.ok, asked.body.id, asked.body.duplicate, asked.body.handled, snapshot.value],
    [true, 'approve-1', false, true, 'sent'],
  )
  assert.equal('state' in snapshot, false)
  const again = await requested(
    nc,
    'whole.ask.parcel.p-1',
    { type: 'APPROVE', by: 'bob' },
    { 'perdure-command-id': 'approve-1' },
  )
  assert.deepEqual([again.body.duplicate, again.body.position], [true, asked.body.position])
  const seen = await requested(nc, 'whole.get.parcel.p-1', undefined, {
    'Perdure-After': String(snapshot.seq),
  })
  assert.equal((seen.body.snapshot as View).context.by, 'bob')
  const first = await requested(nc, 'whole.get.parcel.p-1', undefined, { 'Perdure-At-Seq': '1' })
  assert.deepEqual((first.body.snapshot as View).value, { open: 'waiting' })
  const page = await requested(nc, 'whole.history.parcel.p-1', undefined, { 'Perdure-Limit': '2' })
  const entries = page.body.entries as { seq: number; command: { kind: string } }[]
  assert.deepEqual(
    entries.map(one => one.command.kind),
    ['start', 'message'],
  )
  assert.equal(page.body.next, 2)
  const past = await requested(nc, 'whole.history.parcel.p-1', undefined, { 'Perdure-After': '1000' })
  assert.deepEqual(past.body, { ok: true, entries: [] })
  // Another parcel, since the first ends by itself after a second.
  await requested(nc, 'whole.ask.parcel.p-0', { type: '$start', input: { to: 'ann' } })
  const end = { type: '$terminate', reason: 'enough' }
  for (const duplicate of [false, true]) {
    const ended = await requested(nc, 'whole.ask.parcel.p-0', end, { 'Nats-Msg-Id': 'parcel/p-0/end-1' })
    assert.deepEqual([ended.body.ok, ended.body.id, ended.body.duplicate], [true, 'end-1', duplicate])
  }
  const dead = await requested(nc, 'whole.get.parcel.p-0')
  assert.equal((dead.body.snapshot as View).status, 'stopped')
})

test('a child is addressed by its path below the root', async t => {
  await publicWire(t, server.url, api, { name: 'child' })
  await requested(nc, 'child.ask.parcel.p-2', { type: '$start', input: { to: 'ann' } })
  const child = { 'Perdure-Child': 'item%2E1' }
  const picked = await requested(nc, 'child.ask.parcel.p-2', { type: 'PICK' }, child)
  assert.deepEqual((picked.body.snapshot as View).id, 'parcel/p-2/item%2E1')
  const seen = await requested(nc, 'child.get.parcel.p-2', undefined, child)
  assert.equal((seen.body.snapshot as View).context.picked, 1)
})

test('an event can create its actor, and a request can wait for a future state', async t => {
  await publicWire(t, server.url, api, { name: 'birth' })
  const body = { type: '$start', input: { to: 'ann' }, event: { type: 'WEIGH', grams: 7 } }
  const named = { 'Nats-Msg-Id': 'parcel/p-3/first' }
  const asked = await requested(nc, 'birth.ask.parcel.p-3', body, named)
  assert.deepEqual((asked.body.snapshot as View).context.grams, [7])
  const again = await requested(nc, 'birth.ask.parcel.p-3', body, named)
  const next = await requested(nc, 'birth.ask.parcel.p-3', { ...body, event: { type: 'PICK' } })
  assert.deepEqual(
    [asked, again, next].map(one => [one.body.created, one.body.duplicate]),
    [
      [true, false],
      [true, true],
      [false, false],
    ],
  )
  const { seq } = next.body.snapshot as View
  const waiting = requested(nc, 'birth.get.parcel.p-3', undefined, { 'Perdure-After': String(seq + 1) })
  await requested(nc, 'birth.ask.parcel.p-3', { type: 'WEIGH', grams: 8 })
  assert.deepEqual(((await waiting).body.snapshot as View).context.grams, [7, 8])
  const until = { 'Perdure-Until': '#settled' }
  const started = requested(nc, 'birth.ask.parcel.p-9', { type: '$start', input: { to: 'ann' } }, until)
  await requested(nc, 'birth.ask.parcel.p-9', { type: 'APPROVE', by: 'eve' }, until)
  assert.deepEqual(((await started).body.snapshot as View).value, 'arrived')
})

test('a request in MessagePack is answered in MessagePack, with rich values intact', async t => {
  await publicWire(t, server.url, api, { name: 'packed' })
  const head = { 'content-type': 'application/msgpack' }
  const born = await requested(
    nc,
    'packed.ask.parcel.p-4',
    encode({ type: '$start', input: { to: 'ann' } }),
    head,
  )
  assert.equal(born.head?.get('content-type'), 'application/msgpack')
  const seen = await requested(nc, 'packed.get.parcel.p-4', undefined, head)
  const { snapshot } = decode(seen.bytes) as { snapshot: View }
  assert.deepEqual(snapshot.context.rich, {
    at: new Date(0),
    many: new Map([['a', 1n]]),
    bytes: new Uint8Array([1, 2]),
  })
  assert.equal('state' in snapshot, false)
})

test('errors are reported in the body and in the headers that NATS tools expect', async t => {
  await publicWire(t, server.url, api, { name: 'wrong' })
  const cases: readonly [string, unknown, Record<string, string>, string, string][] = [
    ['ask.strict.s-1', { type: 'SUB' }, {}, 'NotHandled', '409'],
    ['ask.strict.s-1', { type: 'ADD', n: -1 }, {}, 'StepFailed', '422'],
    ['ask.strict.s-1', undefined, {}, 'InvalidEvent', '400'],
    ['ask.strict.s-1', [1], {}, 'InvalidEvent', '400'],
    ['ask.strict.s-1', { type: 'ADD', n: 1 }, { 'content-type': 'text/plain' }, 'InvalidEvent', '400'],
    ['ask.strict.s-1', { type: 'ADD', n: 1 }, { 'Perdure-Timeout': 'soon' }, 'InvalidEvent', '400'],
    ['ask.strict.s-1', { type: '$terminate', reason: 'r' }, { 'Perdure-Until': 'on' }, 'InvalidEvent', '400'],
    ['ask.strict.s-1', { type: 'ADD', n: 1 }, { 'Perdure-Until': 'counted' }, 'InvalidEvent', '400'],
    ['ask.strict.s-1', { type: 'xstate.init' }, {}, 'InvalidEvent', '400'],
    ['ask.strict.s%31', { type: 'ADD', n: 1 }, {}, 'InvalidEvent', '400'],
    ['ask.nobody.s-1', { type: 'ADD' }, {}, 'NotFound', '404'],
    ['get.parcel.never', undefined, {}, 'NotFound', '404'],
    ['get.strict.s-1', undefined, { 'Perdure-After': '-1' }, 'InvalidEvent', '400'],
    ['get.strict.s-1', undefined, { 'Perdure-After': '999', 'Perdure-Timeout': '20' }, 'Timeout', '504'],
    ['history.strict.s-1', undefined, { 'Perdure-Limit': '0' }, 'InvalidEvent', '400'],
  ]
  for (const [subject, body, fields, code, status] of cases) {
    const response = await requested(nc, `wrong.${subject}`, body, fields)
    const error = response.body.error as { code: string; message: string; retryable: boolean }
    const what = `${subject} ${JSON.stringify(body)} ${JSON.stringify(fields)}: ${error?.message}`
    assert.equal(response.body.ok, false, what)
    assert.deepEqual([error.code, response.head?.get('Nats-Service-Error-Code')], [code, status], what)
    assert.equal(response.head?.get('Nats-Service-Error'), code)
  }
})

test('oversized answers: an ask omits the snapshot, a get fails, a history is paged', async t => {
  await publicWire(t, server.url, api, { name: 'tight', replyBytesMax: 700 })
  const born = await requested(nc, 'tight.ask.parcel.p-5', {
    type: '$start',
    input: { to: 'x'.repeat(2_000) },
  })
  assert.deepEqual([born.body.ok, born.body.created, 'snapshot' in born.body], [true, true, false])
  assert.ok(Number(born.body.snapshotBytes) > 2_000)
  const seen = await requested(nc, 'tight.get.parcel.p-5')
  assert.deepEqual([seen.body.ok, (seen.body.error as { code: string }).code], [false, 'InvalidEvent'])
  await requested(nc, 'tight.ask.strict.s-5', { type: 'ADD', n: 1 })
  for (let n = 2; n <= 6; n++) await requested(nc, 'tight.ask.strict.s-5', { type: 'ADD', n })
  const seqs: number[] = []
  for (let next = 0, pages = 0; ; pages++) {
    const fields = { 'Perdure-After': String(next) }
    const { body } = await requested(nc, 'tight.history.strict.s-5', undefined, fields)
    const entries = body.entries as { seq: number }[]
    if (entries.length === 0) {
      assert.ok(pages > 1, 'it took more than one page')
      break
    }
    seqs.push(...entries.map(one => one.seq))
    next = Number(body.next)
  }
  assert.deepEqual(seqs, [1, 2, 3, 4, 5, 6, 7])
})

test('members share the requests, and service discovery finds each member', async t => {
  const one = await publicWire(t, server.url, api, { name: 'shared', member: 'm1' })
  await publicWire(t, server.url, api, { name: 'shared', member: 'm2' })
  const found = async (verb: string) => {
    const answers: Record<string, unknown>[] = []
    for await (const message of await nc.requestMany(`$SRV.${verb}.shared`, '', {
      strategy: 'count',
      maxMessages: 2,
      maxWait: 5_000,
    }))
      answers.push(message.json())
    return answers
  }
  const pings = await found('PING')
  assert.deepEqual(pings.map(ping => (ping.metadata as { member: string }).member).sort(), ['m1', 'm2'])
  const info = (await found('INFO'))[0]!
  assert.deepEqual(
    (info.endpoints as { subject: string; queue_group: string }[]).map(one => [one.subject, one.queue_group]),
    [
      ...['ask', 'get', 'history'].map(verb => [`shared.${verb}.*.*`, 'perdure']),
      ...['done', 'beat'].map(verb => [`shared.${verb}.*`, 'perdure']),
      ['shared.poll.>', 'perdure'],
    ],
  )
  for (let n = 1; n <= 40; n++) {
    const { body } = await requested(nc, 'shared.ask.strict.s-6', { type: 'ADD', n: 1 })
    assert.equal((body.snapshot as View).context.n, n, 'each is answered once')
  }
  const counts = (await found('STATS')).map(
    stats =>
      (stats.endpoints as { name: string; num_requests: number }[]).find(each => each.name === 'ask')!
        .num_requests,
  )
  assert.equal(
    counts.reduce((a, b) => a + b, 0),
    40,
  )
  assert.ok(
    counts.every(count => count > 0),
    `both answer: ${counts}`,
  )
  await requested(nc, 'shared.ask.strict.s-6', { n: 1 })
  const errors = (await found('STATS')).flatMap(stats => stats.endpoints as { num_errors: number }[])
  assert.equal(
    errors.reduce((sum, { num_errors }) => sum + num_errors, 0),
    1,
  )
  await one.retire()
  for (let n = 41; n <= 44; n++) {
    const { body } = await requested(nc, 'shared.ask.strict.s-6', { type: 'ADD', n: 1 })
    assert.equal((body.snapshot as View).context.n, n, 'the other answers alone')
  }
})

test('requests over the limit are refused, and a closing service answers pending requests', async t => {
  const service = await publicWire(t, server.url, api, {
    name: 'busy',
    limits: { remoteRequestsMax: 1 },
  })
  await requested(nc, 'busy.ask.parcel.p-7', { type: '$start', input: { to: 'ann' } })
  const { body } = await requested(nc, 'busy.get.parcel.p-7')
  const { seq } = body.snapshot as View
  const held = requested(nc, 'busy.get.parcel.p-7', undefined, { 'Perdure-After': String(seq + 1) })
  const turned = await requested(nc, 'busy.get.parcel.p-7')
  const { code, retryable } = turned.body.error as { code: string; retryable: boolean }
  assert.deepEqual([code, retryable], ['Overloaded', true])
  const closing = service.close()
  await api.send({ address: 'parcel/p-7', event: { type: 'WEIGH', grams: 1 } })
  assert.equal((await held).body.ok, true)
  await closing
  await assert.rejects(requested(nc, 'busy.get.parcel.p-7'), /no responders/)
})

test('a near miss or a field of another request in a body is refused with the right name', async t => {
  await publicWire(t, server.url, api, { name: 'names' })
  const token = attemptToken({ actor: 'parcel/none', incarnation: 1, id: 'a', epoch: 1, task: 0, attempt: 1 })
  for (const [subject, body, expected] of [
    ['names.poll.mail', { timeout: 0 }, /did you mean 'timeoutMs'/],
    [`names.done.${token}`, { ouput: 1 }, /did you mean 'output'/],
    [`names.done.${token}`, { error: { message: 'm', retyr: false } }, /'error.retyr': did you mean 'retry'/],
    [`names.beat.${token}`, { child: 'item' }, /'child' is a parameter of/],
  ] as const)
    assert.match(JSON.stringify((await requested(nc, subject, body)).body.error), expected)
  const polled = await requested(nc, 'names.poll.mail', { max: 0, timeoutMs: 0, worker: 'w-1' })
  assert.equal(polled.body.ok, true)
})
