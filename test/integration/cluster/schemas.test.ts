/** Schemas and defined classes between processes: through clients, HTTP, plain NATS messages, workers and the journal's thread. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { Decimal } from 'decimal.js'
import { z } from 'zod'
import {
  activity,
  type Client,
  connect,
  createRuntime,
  createWorker,
  defineClass,
  defineWorkflow,
  type Runtime,
} from '#runtime/index.ts'
import { startNatsServer } from '#runtime/tools/testing/index.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { joinMember, startRuntime } from '#test/support/members.ts'
import { RawNats } from '#test/support/raw-nats.ts'
import { assertSendOrder, basket } from '#test/support/send-order.ts'
import { memberLimits } from '#test/support/timeouts.ts'

const server = await startNatsServer()
const root = mkdtempSync(join(tmpdir(), 'perdure-schemas-'))
after(async () => {
  await server.stop()
  rmSync(root, { recursive: true, force: true })
})

defineClass('Decimal', { is: Decimal.isDecimal, encode: String, decode: (text: string) => new Decimal(text) })

/** Parsing its result again would fail. */
const price = z.string().transform(text => new Decimal(text))
const tax = activity(async ({ input }: { input: Decimal }) => input.times(2), { queue: 'tax' })
const bill = defineWorkflow({
  type: 'bill',
  version: '1',
  actors: { tax },
  input: z.object({ fee: price }),
  events: { ADD: z.object({ price }), CLOSE: z.object({ tip: price.refine(async tip => tip.gt(0)) }) },
  *run({ tax, receive }, { fee }) {
    for (let total = fee; ;) {
      const event = yield* receive(['ADD', 'CLOSE'])
      if (event.type === 'CLOSE') return yield* tax(total.plus(event.tip))
      total = total.plus(event.price)
    }
  },
})

const notes = defineWorkflow({
  type: 'notes',
  version: '1',
  reopen: 'failed',
  events: { NOTE: z.object({ text: z.string().refine(async () => true) }), FAIL: z.object({}) },
  *run({ receive }) {
    const event = yield* receive(['NOTE', 'FAIL'])
    if (event.type === 'FAIL') throw new Error('broken')
    return event.text
  },
})

const common = { limits: { ...memberLimits, queueRefreshMs: 100 }, logger: listeningLogger() }
const setup = { ...common, actors: [bill, basket, notes] }

/** Adds 1.11 to a new bill, in parts that arrive in different ways. */
async function addByClientAndHttp(runtime: Runtime, client: Client): Promise<void> {
  const handle = client.actor(bill, 'a')
  await handle.start({ fee: '1' })
  await handle.send({ type: 'ADD', price: '0.1' }, { id: 'add' })
  assert.equal((await handle.send({ type: 'ADD', price: '0.1' }, { id: 'add' })).duplicate, true)
  const post = (price: string) =>
    runtime.fetch(
      new Request('http://localhost/actors/bill/a/ask?timeoutMs=1m', {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ type: 'ADD', price }),
      }),
    )
  assert.equal((await post('0.01')).status, 200)
  const refused = await post('much')
  assert.equal(refused.status, 400)
  assert.match(await refused.text(), /schema threw .*DecimalError/)
}

async function close(client: Client): Promise<string> {
  await client.actor(bill, 'a').send({ type: 'CLOSE', tip: '10' })
  return (await client.actor(bill, 'a').output()).toFixed(3)
}

test('embedded', async () => {
  const path = join(root, 'embedded')
  {
    await using runtime = await createRuntime({ authorize: () => true, ...setup, path, queues: 'elsewhere' })
    await using client = await connect({ ...setup, path })
    await using _worker = await createWorker({ ...common, path, queue: 'tax', activities: { tax } })
    await addByClientAndHttp(runtime, client)
    assert.equal(await close(client), '22.220')
    const response = await runtime.fetch(new Request('http://localhost/actors/bill/a'))
    assert.deepEqual(((await response.json()) as { actor: { output: unknown } }).actor.output, {
      $class: 'Decimal',
      value: '22.22',
    })
  }
  await using restarted = await createRuntime({ ...setup, path })
  const before = await restarted.actor(bill, 'a').fork('b', { atSeq: 2, rerun: true })
  assert.equal(before.snapshot.status, 'active')
  assert.equal((await restarted.actor(bill, 'a').output()).toString(), '22.22')
})

test('in a cluster', async () => {
  const cluster = { servers: server.url }
  await using member = await startRuntime({
    ...setup,
    path: join(root, 'member'),
    queues: 'elsewhere',
    cluster: { ...cluster, shards: 2 },
  })
  await using client = await connect({ ...setup, ...cluster })
  await using _worker = await createWorker({ ...common, ...cluster, queue: 'tax', activities: { tax } })
  await addByClientAndHttp(member, client)
  const nats = await RawNats.open(server.url)
  await nats.request('perdure.ask.bill.a', '{"type":"ADD","price":"0.001"}', { 'Perdure-Timeout': '1m' })
  await nats.close()
  assert.equal(await close(client), '22.222')
  await assertSendOrder(member, 'member')
  await assertSendOrder(client, 'client')
})

test('a start that reopens an actor on a new member awaits the schemas of its held events', async () => {
  const cluster = { servers: server.url, name: 'reopening', shards: 1 }
  const options = { ...setup, path: join(root, 'reopening'), cluster }
  {
    await using member = await joinMember(options)
    await member.actor(notes, 'a').send({ type: 'FAIL' }, { start: undefined })
    await member.actor(notes, 'a').send({ type: 'NOTE', text: 'held' })
  }
  await using member = await joinMember(options)
  await member.actor(notes, 'a').start()
  assert.equal((await member.actor(notes, 'a').getSnapshot())?.output, 'held')
})
