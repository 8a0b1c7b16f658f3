import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import Database from 'better-sqlite3'
import * as fc from 'fast-check'
import { assign, enqueueActions, setup } from 'xstate'
import { QuarantinedError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { openJournal } from '#journal/index.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { instanceAt } from '#runtime/core/engine/step/history/history.ts'
import { verifyJournal, verifyWaiting } from '#runtime/core/engine/verify/verify.ts'
import { activity, defineMachine, defineWorkflow } from '#runtime/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { runs } from '#test/support/effort.ts'
import { assertReplays, engineFixture, historyOf } from '#test/support/engine-fixture.ts'
import { pal, type RichEvent, rich } from '#test/support/engine-rich.ts'
import { createRuntime } from '#test/support/runtime-here.ts'

type Deed =
  | { do: 'send'; key: string; event: RichEvent; id?: string; delayMs?: number }
  | { do: 'advance'; ms: number }
  | { do: 'crash' }
  | { do: 'terminate'; key: string }
  | { do: 'quarantine' | 'release'; address: string }

const keys = fc.constantFrom('a', 'b', 'c')
const ADDRESSES = ['rich/a', 'rich/b', 'rich/c', 'pal/p', 'pal/q']
const addresses = fc.constantFrom(...ADDRESSES)
const pals = fc.constantFrom('p', 'q', '')
const events: fc.Arbitrary<RichEvent> = fc.oneof(
  fc.record({ type: fc.constant('WORK' as const), fails: fc.nat(4) }),
  fc.record({ type: fc.constant('MANY' as const), items: fc.array(fc.nat(20), { maxLength: 6 }) }),
  fc.record({ type: fc.constant('ASK' as const), pal: pals }),
  fc.record({ type: fc.constant('TELL' as const), pal: fc.constantFrom('p', 'q'), times: fc.nat(5) }),
  fc.record({ type: fc.constant('RAISE' as const), kid: fc.constantFrom('k1', 'k2') }),
  fc.record({ type: fc.constant('LATER' as const), ms: fc.nat(1_000) }),
  fc.constantFrom<RichEvent>({ type: 'BACK' }, { type: 'BREAK' }, { type: 'TICK' }),
)
const deeds: fc.Arbitrary<Deed> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record(
      {
        do: fc.constant('send' as const),
        key: keys,
        event: events,
        id: fc.constantFrom('i1', 'i2', 'i3'),
        delayMs: fc.nat(500),
      },
      { requiredKeys: ['do', 'key', 'event'] },
    ),
  },
  { weight: 4, arbitrary: fc.record({ do: fc.constant('advance' as const), ms: fc.nat(800) }) },
  { weight: 3, arbitrary: fc.constant<Deed>({ do: 'crash' }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('terminate' as const), key: keys }) },
  {
    weight: 3,
    arbitrary: fc.record({ do: fc.constantFrom('quarantine', 'release'), address: addresses }),
  },
)

async function perform(rt: VirtualTimeRuntime, deed: Deed): Promise<void> {
  switch (deed.do) {
    case 'send': {
      const { id, delayMs } = deed
      const options = { ...(id === undefined ? {} : { id }), ...(delayMs === undefined ? {} : { delayMs }) }
      // Errors are expected here, such as a failed step or a reused id.
      await rt.actor(rich, deed.key).send(deed.event, options).catch(allowed)
      return
    }
    case 'advance':
      return rt.advance(deed.ms)
    case 'crash':
      return rt.crash()
    case 'terminate':
      await rt.actor(rich, deed.key).terminate('at random').catch(allowed)
      return
    case 'quarantine':
      await rt.engine.api.quarantine({ address: deed.address, reason: 'at random' }).catch(allowed)
      return
    case 'release':
      await rt.engine.api.release({ address: deed.address }).catch(allowed)
  }
}

function allowed(error: { code?: string }): void {
  if (error instanceof QuarantinedError) return
  if (error.code === 'NotHandled') return assert.match(String(error), /has ended|is busy in state/)
  assert.ok(['IdConflict', 'StepFailed', 'NotFound'].includes(error.code ?? ''), String(error))
}

test('a machine that depends on outside state is reported, with actor and entry', async () => {
  let outside = 0
  const machine = setup({
    types: { context: {} as { n: number }, events: {} as { type: 'GO' } },
  }).createMachine({
    id: 'leaky',
    context: { n: 0 },
    on: { GO: { actions: assign({ n: ({ context }) => (context.n > 3 ? ++outside : context.n + 1) }) } },
  })
  const leaky = defineMachine({ machine, version: '1', create: () => undefined })
  await using rt = await engineFixture([leaky], { digestEvery: 1 })
  for (const key of ['fine', 'wrong'])
    for (let n = 0; n < (key === 'fine' ? 3 : 8); n++) await rt.actor(leaky, key).send({ type: 'GO' })
  const { bindings, service, shard } = rt.engine
  const { differences, actors } = verifyJournal(shard.journal, bindings, service.limits)
  assert.equal(actors, 2)
  assert.deepEqual(
    differences.map(one => [one.actor, one.seq, one.agreedUntil]),
    [['leaky/wrong', 6, 5]],
  )
})

test('different limits at replay cause no difference: neither the id window nor size limits', async () => {
  const machine = setup({
    types: {
      context: {} as { said: string },
      events: {} as { type: 'SAY'; text: string } | { type: 'HUSH' },
    },
  }).createMachine({
    id: 'chatty',
    context: { said: '' },
    on: { SAY: { actions: assign({ said: ({ context, event }) => context.said + event.text }) } },
  })
  const chatty = defineMachine({ machine, version: '1', create: () => undefined })
  await using rt = await engineFixture([chatty], { digestEvery: 1, recentCommandsMax: 2 })
  const handle = rt.actor(chatty, 'c')
  // Each id has left the window before it is reused, so it counts as a new command.
  const ids = ['a', 'b', 'c', 'a', 'b', 'c', 'd']
  for (const [n, id] of ids.entries()) await handle.send({ type: 'SAY', text: `${n}` }, { id })
  await handle.send({ type: 'HUSH' })

  const { bindings, shard } = rt.engine
  const refusing = new Bindings([
    defineMachine({ machine, version: '1', create: () => undefined, unhandled: 'refuse' }),
  ])
  const tight = { ...limits, recentCommandsMax: 1, stateBytesMax: 3, payloadBytesMax: 3, recordBytesMax: 3 }
  for (const [of, bounds] of [
    [bindings, limits],
    [bindings, tight],
    [refusing, limits],
  ] as const) {
    assert.deepEqual(verifyJournal(shard.journal, of, bounds).differences, [])
    const { state, binding } = instanceAt('chatty/c', 6, {
      journal: shard.journal,
      bindings: of,
      limits: bounds,
    })!
    assert.deepEqual(binding.logic.snapshot(state).context, { said: '01234' })
  }
})

/** At each `PAY` it invokes an activity with that input, and at each `NOTE` it emits those events. */
function payerWith(input: () => unknown, notes: readonly string[] = [], action = () => {}) {
  const machine = setup({ actors: { pay: activity(async () => {}) } }).createMachine({
    id: 'payer',
    initial: 'idle',
    states: {
      idle: { on: { PAY: { target: 'paying', actions: action } } },
      paying: { invoke: { src: 'pay', input: input as () => never, onDone: 'idle' } },
    },
    on: {
      NOTE: {
        actions: enqueueActions(({ enqueue }) => {
          for (const type of notes) enqueue.emit({ type })
        }),
      },
    },
  })
  return defineMachine({ machine, version: '1', create: () => undefined })
}

test('effects are compared at every entry: changed, added and removed ones are reported', async () => {
  // An edit of the source would be allowed, so both machines get the same function.
  const amount = (cents: number) => () => cents
  for (const [before, after, seq, what] of [
    [payerWith(amount(1)), payerWith(amount(100)), 2, /its effects differ/],
    [payerWith(() => 1), payerWith(() => 1, ['PAID']), 4, /it has effects now, and had none/],
    [payerWith(() => 1, ['PAID']), payerWith(() => 1), 4, /it has no effects now/],
  ] as const) {
    await using rt = await engineFixture([before], { digestEvery: 1_000_000 })
    await rt.actor(before, 'p').send({ type: 'PAY' })
    await rt.advance(1)
    await rt.actor(before, 'p').send({ type: 'NOTE' })
    const { journal } = rt.engine.shard
    const { effects, differences } = verifyJournal(journal, rt.engine.bindings, limits)
    assert.deepEqual([effects.compared, differences], [effects.entries, []])
    const [difference] = verifyJournal(journal, new Bindings([after]), limits).differences
    assert.equal(difference?.seq, seq)
    assert.match(difference.what, what)
  }
})

test('a changed delay is only noted, and a changed input after it is reported with its entry and step', async () => {
  const subscription = (trialMs: number, cents: number) =>
    defineWorkflow({
      type: 'subscription',
      version: '1',
      actors: { charge: activity(async (_: { input: number }) => {}) },
      *run({ charge, sleep }) {
        yield* sleep(trialMs)
        yield* charge(cents)
        yield* sleep('30d')
      },
    })
  const first = subscription(14, 900)
  await using rt = await engineFixture([first])
  await rt.actor(first, 'a').start()
  await rt.advance(14)
  const verify = (trialMs: number, cents: number) =>
    verifyJournal(rt.engine.shard.journal, new Bindings([subscription(trialMs, cents)]), limits)
  assert.equal(verify(14, 900).otherDelays, undefined)
  const { differences, otherDelays } = verify(7, 900)
  assert.deepEqual([differences, otherDelays], [[], { actors: 1, actor: 'subscription/a' }])
  const [difference] = verify(7, 1_200).differences
  assert.equal(difference?.seq, 2)
  assert.match(difference.what, /step 'charge' another input/)
})

test('stack frames, the order of keys and the names of inline actions are no difference', async () => {
  const traced = () =>
    defineWorkflow({
      type: 'traced',
      version: '1',
      context: { lastError: '' as string | undefined },
      actors: { report: activity(async (_: { input: unknown }) => {}) },
      *run({ report, context, sleep, continueAsNew }, before: string | undefined) {
        context.lastError = new Error('declined').stack
        yield* report({ stack: context.lastError, before })
        yield* sleep(before === undefined ? 1 : '1d')
        yield* continueAsNew(context.lastError)
      },
    })
  const payer = payerWith(
    () => ({ to: 'ann', stack: new Error('late').stack }),
    [],
    function notify() {},
  )
  const rebuilt = payerWith(
    () => ({ stack: new Error('late').stack, to: 'ann' }),
    [],
    function n() {},
  )
  const failing = traced()
  await using rt = await engineFixture([payer, failing], { digestEvery: 1 })
  await rt.actor(failing, 't').start(undefined)
  await rt.actor(payer, 'p').send({ type: 'PAY' })
  await rt.advance(10)
  const report = verifyJournal(rt.engine.shard.journal, new Bindings([rebuilt, traced()]), limits)
  assert.deepEqual([report.entries, report.digests, report.differences], [7, 7, []])
})

test('a sample of entries carries digests, even for short-lived actors', async () => {
  const actor = defineWorkflow({
    type: 'brief',
    version: '1',
    create: () => undefined,
    types: { events: {} as { type: 'GO' } },
    *run({ receive }) {
      yield* receive('GO')
    },
  })
  await using rt = await engineFixture([actor], { digestEvery: 4 })
  await Promise.all(Array.from({ length: 200 }, (_, n) => rt.actor(actor, `b${n}`).send({ type: 'GO' })))
  const { bindings, service, shard } = rt.engine
  const { entries, digests, differences } = verifyJournal(shard.journal, bindings, service.limits)
  assert.deepEqual([entries, differences], [400, []])
  assert.ok(digests > 60 && digests < 140, `${digests} of ${entries}`)
})

test('replay reproduces every actor after any sequence of commands and crashes', async () => {
  await fc.assert(
    fc.property(
      fc.array(deeds, { minLength: 5, maxLength: 40 }),
      fc.constantFrom(1, 3, 512),
      async (plan, commitCommandsMax) => {
        await using rt = await engineFixture([rich, pal], { commitCommandsMax, digestEvery: 1 })
        for (const deed of plan) await perform(rt, deed)
        await rt.advance(0)
        assertReplays(rt)
        await rt.crash()
        for (const address of ADDRESSES) await perform(rt, { do: 'release', address })
        await rt.advance(100_000)
        assertReplays(rt)
        for (const key of ['a', 'b', 'c']) await assertSettled(rt, key)
      },
    ),
    { numRuns: runs(25) },
  )
})

/** Asserts that no work is pending, seqs have no gaps, and a past state can be read. */
async function assertSettled(rt: VirtualTimeRuntime, key: string): Promise<void> {
  const handle = rt.actor(rich, key)
  const record = rt.engine.shard.journal.read(handle.id)?.record
  if (record === undefined) return
  const history = await historyOf(handle)
  assert.deepEqual(
    history.map(one => one.seq),
    Array.from({ length: record.seq }, (_, n) => n + 1),
  )
  assert.deepEqual(
    itemsOf(record.invocations).filter(one => itemsOf(one.tasks).some(task => task.state !== 'parked')),
    [],
  )
  assert.deepEqual(
    record.timers.filter(one => Number.isFinite(one.dueAt)),
    [],
  )
  const halfway = Math.ceil(record.seq / 2)
  assert.equal((await handle.getSnapshot({ atSeq: halfway }))?.seq, halfway)
}

test('a missing history or damaged record is reported for its actor, and verify continues', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-verify-'))
  t.after(() => rmSync(path, { recursive: true, force: true }))
  const machine = setup({ types: { events: {} as { type: 'GO' } } }).createMachine({
    id: 'plain',
    on: { GO: {} },
  })
  const plain = defineMachine({ machine, version: '1', create: () => undefined })
  const runtime = await createRuntime({ actors: [plain], path })
  for (const key of ['damaged', 'fine', 'gone']) await runtime.actor(plain, key).send({ type: 'GO' })
  await runtime.stop()
  const db = new Database(join(path, 'journal.db'))
  const of = "(SELECT no FROM actor WHERE address = 'plain/gone')"
  db.exec(`DELETE FROM page WHERE actor = ${of};
    UPDATE actor SET record = zeroblob(length(record)) WHERE address = 'plain/damaged'`)
  db.close()

  const journal = openJournal({ path, readOnly: true })
  t.after(() => journal.close())
  const { actors, differences } = verifyJournal(journal, new Bindings([plain]), limits)
  assert.equal(actors, 3)
  assert.deepEqual(
    differences.map(one => one.actor),
    ['plain/damaged', 'plain/gone'],
  )
  assert.match(differences[0]!.what, /checksum/)
  assert.match(differences[1]!.what, /its record is at entry 2, but none of its entries is retained/)
})

test('a check without a replay reports a damaged record, although a snapshot can stand in for it', async t => {
  const path = mkdtempSync(join(tmpdir(), 'perdure-verify-'))
  t.after(() => rmSync(path, { recursive: true, force: true }))
  const machine = setup({}).createMachine({ id: 'plain', on: { GO: {} } })
  const plain = defineMachine({ machine, version: '1', create: () => undefined })
  const runtime = await createRuntime({ actors: [plain], path })
  await Promise.all(Array.from({ length: 300 }, () => runtime.actor(plain, 'p').send({ type: 'GO' })))
  await runtime.stop()
  new Database(join(path, 'journal.db')).exec('UPDATE actor SET record = zeroblob(length(record))').close()

  const journal = openJournal({ path, readOnly: true })
  t.after(() => journal.close())
  const { differences } = verifyWaiting(journal, new Bindings([plain]), limits)
  assert.match(differences.map(({ what }) => what).join(), /its record is damaged/)
})

test('an actor that takes a step while it is verified has no difference', async t => {
  const root = mkdtempSync(join(tmpdir(), 'perdure-verify-'))
  t.after(() => rmSync(root, { recursive: true }))
  const after = async (name: string) => {
    const runtime = await createRuntime({ actors: [rich, pal], path: join(root, 'data') })
    await runtime.actor(rich, 'a').send({ type: 'TICK' })
    await runtime.stop()
    cpSync(join(root, 'data'), join(root, name), { recursive: true })
    return openJournal({ path: join(root, name), readOnly: true })
  }
  const [older, newer] = [await after('older'), await after('newer')]
  for (let stepAt = 0; stepAt < 12; stepAt++) {
    let reads = 0
    const journal = new Proxy(older, {
      get(_, name) {
        const now = reads++ < stepAt ? older : newer
        const value = Reflect.get(now, name)
        return typeof value === 'function' ? value.bind(now) : value
      },
    })
    assert.deepEqual(verifyJournal(journal, new Bindings([rich, pal]), limits).differences, [])
  }
  for (const journal of [older, newer]) journal.close()
})
