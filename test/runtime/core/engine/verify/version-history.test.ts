/** Code that changes within its version, and ended actors whose code is gone. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, test } from 'node:test'
import Database from 'better-sqlite3'
import { fromPromise, setup } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { behavior } from '#actors/model/definition.ts'
import { openJournal } from '#journal/index.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { verifyJournal } from '#runtime/core/engine/verify/verify.ts'
import { checkDefinitions } from '#runtime/core/engine/verify/versions.ts'
import {
  type AnyDefinition,
  activity,
  asks,
  connect,
  createRuntime,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
  type Runtime,
} from '#runtime/index.ts'
import { attempts, doorEndingIn, paymentWith } from '#test/support/changing-code.ts'

let path: string
const logger = { warn() {}, error() {} }
const run = (...actors: AnyDefinition[]) =>
  createRuntime({ actors, path, logger, limits: { digestEvery: 1 } })

beforeEach(() => {
  path = mkdtempSync(join(tmpdir(), 'perdure-changed-'))
})
afterEach(() => rmSync(path, { recursive: true, force: true }))

function verify(...actors: AnyDefinition[]) {
  const journal = openJournal({ path, readOnly: true })
  try {
    const bindings = new Bindings(actors)
    checkDefinitions(bindings, journal)
    const { differences, actors: replayed, withoutCode = 0 } = verifyJournal(journal, bindings, limits)
    return { differences, replayed, withoutCode }
  } finally {
    journal.close()
  }
}

type Payment = ReturnType<typeof paymentWith>

/** Sends the event to `payment/p` and returns the snapshot with its result. */
async function call(client: Pick<Runtime, 'actor'>, payment: Payment, type: 'PAY' | 'AUDIT') {
  const actor = client.actor(payment, 'p')
  const { length } = (await actor.start(undefined)).snapshot.context.results
  const { snapshot } = await actor.ask({ type }, { until: ({ context }) => context.results.length > length })
  return snapshot
}

async function deployAndCall(payment: Payment, type: 'PAY' | 'AUDIT') {
  await using runtime = await run(payment)
  return await call(runtime, payment, type)
}

function sql(statement: string) {
  const db = new Database(join(path, 'journal.db'))
  assert.ok(db.prepare(statement).run().changes > 0)
  db.close()
}

test('changed retries and deadlines apply at once, and every entry replays by the policy of its time', async () => {
  const first = await deployAndCall(paymentWith(attempts(2)), 'PAY')
  const second = await deployAndCall(paymentWith(attempts(4, { overallMs: 50_000 })), 'PAY')
  await deployAndCall(paymentWith(attempts(2)), 'PAY')
  const payment = paymentWith(attempts(1), { hasAudit: true })
  await deployAndCall(payment, 'AUDIT')
  const last = await deployAndCall(payment, 'PAY')
  assert.deepEqual(last.context.results, ['2', '4', '2', 'audited', '1'])
  assert.deepEqual(verify(payment), { differences: [], replayed: 1, withoutCode: 0 })

  sql("UPDATE actor SET checksum = checksum + 1 WHERE address = 'payment/p'")
  await using runtime = await run(payment)
  const actor = runtime.actor(payment, 'p')
  assert.deepEqual((await actor.getSnapshot())?.context, last.context, 'folded from a persisted snapshot')
  assert.deepEqual((await actor.getSnapshot({ atSeq: first.seq }))?.context.results, ['2'])
  const { snapshot } = await actor.reset({ toSeq: second.seq, reason: 'test', rerun: true })
  assert.deepEqual(snapshot.context.results, ['2', '4'])
  assert.deepEqual((await call(runtime, payment, 'PAY')).context.results, ['2', '4', '1'])
})

test('policies may change in a child, under an each, of an ask, and for a plain promise', async () => {
  const echo = defineStore({
    type: 'echo',
    version: '1',
    store: { context: {}, on: { PING: () => ({}) } },
    create: () => undefined,
    selectors: { one: () => 1 },
  })
  const fail = async ({ input }: { input: unknown }) => {
    throw new Error(String(input))
  }
  const parentWith = (count: number) => {
    const plain = count === 2 ? fromPromise(async () => 1) : activity(async () => 1, { overallMs: 9_000 })
    const machine = setup({ actors: { plain, all: each(activity(fail, attempts(count))) } }).createMachine({
      initial: 'a',
      states: {
        a: { invoke: { src: 'plain', onDone: 'b' } },
        b: { invoke: { src: 'all', input: [1, 2], onDone: { guard: () => true, target: 'c' } } },
        c: { type: 'final' },
      },
    })
    return defineWorkflow({
      type: 'parent',
      version: '1',
      actors: { machine, ask: asks(echo, 'one', { timeoutMs: count * 10_000 }) },
      *run({ machine, ask, sleep }) {
        yield* machine(undefined)
        yield* ask({ key: 'e', event: { type: 'PING' } })
        yield* sleep(3_600_000)
      },
    })
  }
  for (const count of [2, 3]) {
    const parent = parentWith(count)
    await using runtime = await run(parent, echo)
    await runtime.actor(parent, `p-${count}`).start(undefined, { until: 'sleep' })
  }
  assert.deepEqual(verify(parentWith(5), echo), { differences: [], replayed: 5, withoutCode: 0 })
})

test('without a version, actors of an earlier fingerprint continue with the changed policy', async () => {
  await deployAndCall(paymentWith(attempts(2), { isVersioned: false }), 'PAY')
  const changed = paymentWith(attempts(3), { isVersioned: false })
  await using runtime = await run(changed)
  const actor = runtime.actor(changed, 'p')
  await actor.ask({ type: 'PAY' }, { until: ({ context }) => context.results.length === 2 })
  await actor.send({ type: 'END' })
  assert.deepEqual(await actor.output(), ['2', '3'])
})

test('a journal that holds only the fingerprint of a version accepts a changed policy', async () => {
  const payment = paymentWith(attempts(2))
  await deployAndCall(payment, 'PAY')
  sql("DELETE FROM fingerprint WHERE version LIKE '% outline %'")
  sql(`INSERT INTO fingerprint VALUES ('payment', '1', '${payment[behavior].fingerprint}')`)
  const changed = paymentWith(attempts(3))
  assert.deepEqual((await deployAndCall(changed, 'PAY')).context.results, ['2', '3'])
  assert.deepEqual(verify(changed).differences, [])
})

test('a client may have the older or the newer definition', async () => {
  const [older, newer] = [paymentWith(attempts(1)), paymentWith(attempts(2), { hasAudit: true })]
  for (const [served, held] of [
    [older, newer],
    [newer, older],
  ] as const) {
    await using _ = await run(served)
    await using client = await connect({ path, actors: [held] })
    const { context } = await call(client, held, 'PAY')
    assert.equal(context.results.at(-1), served === older ? '1' : '2')
  }
})

for (const [how, version] of [
  ['is not registered', '2'],
  ['has another structure now', '1'],
] as const)
  test(`an ended actor can be read when its version ${how}`, async () => {
    const [shut, next] = [doorEndingIn('shut', '1'), doorEndingIn('locked', version)]
    {
      await using runtime = await run(shut)
      await runtime.actor(shut, 'd').send({ type: 'GO' }, { start: undefined })
    }
    {
      await using runtime = await run(next)
      await using client = await connect({ path, actors: [next] })
      for (const reader of [runtime, client]) {
        const door = reader.actor(next, 'd')
        const snapshot = (await door.getSnapshot())!
        assert.deepEqual([snapshot.value, snapshot.status, snapshot.context], ['shut', 'done', { opened: 3 }])
        assert.deepEqual([snapshot.matches('shut'), snapshot.hasTag('over')], [true, true])
        assert.deepEqual(await door.output(), { last: 'shut' })
        assert.equal((await door.start(undefined)).created, false)
        await assert.rejects(door.ask({ type: 'GO' }), { code: 'NotHandled', message: /has ended/ })
        const seqs = []
        for await (const { seq } of door.history()) seqs.push(seq)
        assert.deepEqual(seqs.slice(0, 3), [1, 2])
        assert.equal(await reader.count(next, { tag: 'over' }), 1)
        const first = door.getSnapshot({ atSeq: 1 })
        assert.equal((await first)?.value, 'open')
        await assert.rejects(door.reset({ toSeq: 2, reason: 'test' }), { code: 'Unavailable' })
      }
    }
    assert.deepEqual(verify(shut), { differences: [], replayed: 1, withoutCode: 0 })
  })

test('an actor that has ended before an edit answers an ask with the selector of its version', async () => {
  const saleEndingIn = (state: string, version: string, ...previous: AnyDefinition[]) =>
    defineMachine({
      machine: setup({}).createMachine({
        id: 'sale',
        context: { paid: 7 },
        initial: state,
        states: { [state]: { type: 'final' } },
      }),
      version,
      previous,
      unhandled: 'record',
      selectors: { summary: ({ value, context }) => `${value} with ${context.paid}, says ${version}` },
    })
  const asker = defineWorkflow({
    type: 'asker',
    version: '1',
    actors: { askSale: asks<{ type: 'READ' }, string>('sale', 'summary') },
    *run({ askSale }) {
      return yield* askSale({ key: 's', event: { type: 'READ' } })
    },
  })
  {
    const sale = saleEndingIn('paid', '1')
    await using runtime = await run(sale)
    await runtime.actor(sale, 's').start(undefined)
  }
  await using runtime = await run(saleEndingIn('closed', '2', saleEndingIn('settled', '1')), asker)
  await runtime.actor(asker, 'a').start(undefined)
  assert.equal(await runtime.actor(asker, 'a').output(), 'paid with 7, says 1')
})

test('due actors whose version is missing do not delay the timers of others', async () => {
  const sleeper = (version: string) =>
    defineWorkflow({
      type: 'sleeper',
      version,
      *run({ sleep }, ms: number) {
        yield* sleep(ms)
      },
    })
  const [gone, present] = [sleeper('1'), sleeper('2')]
  {
    await using runtime = await run(gone)
    await runtime.actor(gone, 'first').start(200)
  }
  await using runtime = await createRuntime({
    actors: [present],
    path,
    logger,
    limits: { idleMsMax: 3_600_000 },
  })
  await runtime.actor(present, 'second').start(400)
  await runtime.actor(present, 'second').output({ timeoutMs: 20_000 })
})
