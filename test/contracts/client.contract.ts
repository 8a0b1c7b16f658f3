/** Client contract for local and remote runtimes: calls and their answers. */
import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { suite, test } from 'node:test'
import { assign, setup } from 'xstate'
import { PerdureError } from '#actors/errors/errors.ts'
import { activity, type Client, defineMachine, defineWorkflow } from '#runtime/index.ts'
import { alarmMachine } from '#test/support/engine-alarm.ts'
import { type CounterEvent, counterMachine } from '#test/support/engine-counter.ts'
import { historyOf } from '#test/support/engine-fixture.ts'
import { until } from '#test/support/until.ts'
import type { FixtureMaker } from './client-fixtures.ts'

export const counter = defineMachine({
  machine: counterMachine,
  version: 'v7',
  create: () => ({ from: 0 }),
  snapshotEvery: 5,
  selectors: {
    n: s => s.context.n,
    at: (_, nowMs) => nowMs,
    bad: (): number => {
      throw new TypeError('no selection')
    },
  },
})
export const add = (n: number): CounterEvent => ({ type: 'ADD', n })

const strict = defineMachine({
  machine: setup({ types: { events: {} as { type: 'A' } } }).createMachine({
    id: 'strict',
    initial: 'on',
    states: { on: {} },
  }),
  version: '1',
  unhandled: 'refuse',
})
const keeper = defineMachine({
  machine: setup({
    types: { context: {} as { kept: unknown }, events: {} as { type: 'KEEP'; value: unknown } },
  }).createMachine({
    id: 'keeper',
    context: { kept: undefined },
    on: { KEEP: { actions: assign({ kept: ({ event }) => event.value }) } },
  }),
  version: '1',
  create: () => undefined,
  selectors: { kept: s => s.context.kept },
})
const errand = defineMachine({
  machine: setup({
    types: { events: {} as { type: 'PAY' } | { type: 'DROP' }, tags: {} as 'settled' },
  }).createMachine({
    id: 'errand',
    initial: 'open',
    states: {
      open: { on: { PAY: 'paid', DROP: 'leaving' } },
      paid: { tags: 'settled' },
      leaving: { after: { 5: 'dropped' } },
      dropped: { type: 'final' },
    },
  }),
  version: '1',
})
const decline = activity(
  async (): Promise<string> => {
    throw Object.assign(new Error('no funds'), { code: 'E_FUNDS' })
  },
  { retry: { attempts: 1 } },
)
const alarm = defineMachine({ machine: alarmMachine, version: '1' })
const payment = defineMachine({
  machine: setup({ actors: { decline } }).createMachine({
    id: 'payment',
    initial: 'paying',
    states: { paying: { invoke: { src: 'decline', onDone: 'paid' } }, paid: {} },
  }),
  version: '1',
})

export function clientContract(name: string, fixture: FixtureMaker): void {
  suite(`${name}: a call`, () => {
    startsContract(fixture)
    readsContract(fixture)
    valuesContract(fixture)
    errorsContract(fixture)
    vainWaitsContract(fixture)
    inputsContract(fixture)
    endsContract(fixture)
  })
}

function startsContract(fixture: FixtureMaker): void {
  test('start creates once; a second finds the actor; a repeated id gets the first answer', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const first = await c.start({ from: 5 }, { id: 'birth' })
    assert.deepEqual(
      [first.created, first.duplicate, first.snapshot.context.n, first.id],
      [true, false, 5, 'birth'],
    )
    await c.send(add(1))
    await assert.rejects(c.start({ from: 9 }), { code: 'AlreadyExists' })
    const second = await c.start({ from: 5 })
    assert.deepEqual([second.created, second.snapshot.context.n], [false, 6])
    await w.crash()
    const again = await c.start({ from: 5 }, { id: 'birth' })
    assert.deepEqual([again.created, again.duplicate, again.snapshot.context.n], [true, true, 5])
    assert.equal((await historyOf(c)).length, 2)
  })

  test("a first event creates the actor, from its start input or the definition's create", async () => {
    await using w = await fixture([counter])
    const [a, b] = [w.client.actor(counter, 'a'), w.client.actor(counter, 'b/ü %')]
    assert.equal((await a.ask(add(1), { start: { from: 10 } })).snapshot.context.n, 11)
    assert.equal((await b.ask(add(1))).snapshot.context.n, 1)
    assert.equal((await a.ask(add(1), { start: { from: 99 } })).snapshot.context.n, 12)
    assert.equal(b.id, 'counter/b%2F%C3%BC%20%25')
    assert.equal((await b.getSnapshot())?.context.n, 1)
  })

  test('a command id is applied once, whatever characters it has', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    for (const id of ['plain', ' with spaces ', 'größe-✓', '100%25', 'a\nb', '"quoted", and more']) {
      const [one, two] = [await c.send(add(1), { id }), await c.send(add(1), { id })]
      assert.deepEqual([one.duplicate, two.duplicate, two.position], [false, true, one.position])
      assert.equal(one.id, id)
    }
    assert.equal((await c.getSnapshot())?.context.n, 6)
    await assert.rejects(c.send(add(2), { id: 'größe-✓' }), { code: 'IdConflict', message: /größe-✓/ })
  })

  test('calls are applied in order, even when not awaited and mixed with reads', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const following = c.subscribe(() => {})
    const looks = [c.getSnapshot()]
    const calls = [
      c.send(add(1), { start: { from: 5 } }),
      c.ask(add(1)),
      c.start({ from: 5 }),
      c.send(add(1)),
      c.ask(add(1), { start: { from: 7 } }),
    ]
    looks.push(c.getSnapshot())
    calls.push(c.send(add(1)))
    await Promise.all(looks)
    calls.push(c.send(add(1)), c.ask(add(1)))
    const positions = (await Promise.all(calls)).map(one => one.position)
    assert.deepEqual(
      positions,
      positions.toSorted((a, b) => a - b),
    )
    assert.equal((await c.getSnapshot())?.context.n, 12)
    following.unsubscribe()
  })

  test('a delayed event is applied after its delay', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const { id } = await c.send(add(1), { delayMs: 30 })
    const came = await c.waitFor(s => s.context.n === 1)
    const [sent, due] = (await historyOf(c)).slice(-2)
    assert.deepEqual([sent?.command.commandId, due?.seq], [id, came.seq])
    assert.equal((await c.getSnapshot({ atSeq: sent!.seq }))?.context.n, 0)
    assert.ok(due!.at - sent!.at >= 30, `sent at ${sent!.at}, due at ${due!.at}`)
  })

  test('an event may be delayed by years', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    await c.send(add(1), { delayMs: 100 * 365 * 86_400_000 })
    assert.equal((await c.ask(add(2))).snapshot.context.n, 2)
    await w.crash()
    assert.equal((await c.ask(add(2))).snapshot.context.n, 4)
  })

  test('many calls share one AbortSignal without leaked listeners or warnings', async () => {
    const warnings: Error[] = []
    const hear = (warning: Error) => void warnings.push(warning)
    process.on('warning', hear)
    try {
      await using w = await fixture([counter])
      const c = w.client.actor(counter, 'c')
      const { signal } = new AbortController()
      await Promise.all(Array.from({ length: 300 }, () => c.ask(add(1), { signal })))
      assert.equal(getEventListeners(signal, 'abort').length, 0)
      const ending = new AbortController()
      const waits = Array.from({ length: 30 }, () => c.waitFor(() => false, { signal: ending.signal }))
      const why = new Error('enough')
      ending.abort(why)
      for (const { reason } of (await Promise.allSettled(waits)) as PromiseRejectedResult[])
        assert.equal(reason, why)
    } finally {
      process.off('warning', hear)
    }
    assert.deepEqual(warnings, [])
  })
}

function readsContract(fixture: FixtureMaker): void {
  test('a snapshot has seq, version and query methods, and serializes to JSON', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    assert.equal(await c.getSnapshot(), undefined)
    await c.send(add(1))
    const snapshot = (await c.getSnapshot())!
    assert.deepEqual([snapshot.seq, snapshot.version], [2, 'v7'])
    assert.ok(snapshot.matches('counting') && snapshot.hasTag('open') && (w.isWeb || snapshot.can(add(1))))
    const { value, context, status, tags, seq } = JSON.parse(JSON.stringify(snapshot))
    assert.deepEqual(
      { value, context, status, tags, seq },
      { value: 'counting', context: { n: 1, notes: [] }, status: 'active', tags: ['open'], seq: 2 },
    )
  })

  test('getSnapshot returns every past state by its seq', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    for (let n = 1; n <= 12; n++) await c.send(add(n))
    await w.crash()
    for (let seq = 1; seq <= 13; seq++) {
      const then = await c.getSnapshot({ atSeq: seq })
      assert.deepEqual([then?.seq, then?.context.n], [seq, ((seq - 1) * seq) / 2])
    }
    assert.equal(await c.getSnapshot({ atSeq: 0 }), undefined)
    await assert.rejects(c.getSnapshot({ atSeq: 14 }), {
      code: 'NotFound',
      message: 'counter/c has no entry 14: its last is 13',
      details: { atSeq: 14, lastSeq: 13 },
    })
    assert.equal(await w.client.actor(counter, 'nobody').getSnapshot({ atSeq: 14 }), undefined)
  })

  test('the history is read in pages, whole or after a seq', async () => {
    await using w = await fixture([counter], { pageRowsMax: 4, readAheadEntriesMax: 3 })
    const c = w.client.actor(counter, 'c')
    for (let n = 1; n <= 11; n++) await c.send(add(n), { id: `id-${n}` })
    const history = await historyOf(c)
    assert.deepEqual(
      history.map(one => [one.seq, one.outcome, one.command.kind]),
      Array.from({ length: 12 }, (_, n) => [n + 1, 'applied', n === 0 ? 'start' : 'message']),
    )
    const rest = []
    for await (const entry of c.history({ afterSeq: 9 })) rest.push(entry.command.commandId)
    assert.deepEqual(rest, ['id-9', 'id-10', 'id-11'])
  })

  test('a selector computes its result from the state and the time', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    await assert.rejects(c.select('n'), { code: 'NotFound', actorId: 'counter/c' })
    const before = Date.now()
    await c.send(add(4))
    assert.equal(await c.select('n'), 4)
    const at = await c.select('at')
    assert.ok(at >= before && at <= Date.now() + 1_000)
    await assert.rejects(c.select('bad'), { code: 'StepFailed', message: /counter\/c.*'bad'.*no selection/ })
    await assert.rejects(c.select('none' as 'n'), { code: 'InvalidEvent', message: /n, at, bad.*'none'/ })
  })

  test('mutating a snapshot does not affect the actor', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const { snapshot } = await c.ask({ type: 'NOTE', text: 'mine' })
    ;(snapshot.context.notes as string[]).push('theirs')
    assert.deepEqual((await c.getSnapshot())?.context.notes, ['mine'])
  })
}

function valuesContract(fixture: FixtureMaker): void {
  test('values round-trip: dates, maps, sets, bytes, bigints, undefined, -0, NaN', async () => {
    await using w = await fixture([keeper])
    const k = w.client.actor(keeper, 'k')
    const value = {
      date: new Date('2026-02-03T04:05:06Z'),
      map: new Map<unknown, unknown>([[{ a: 1 }, undefined]]),
      set: new Set(['ü', 2n ** 70n]),
      bytes: new Uint8Array([0, 255, 193]),
      minus: -0,
      missing: undefined,
      never: Number.NaN,
      text: 'line\nline ✓ \ud800',
    }
    const { snapshot } = await k.ask({ type: 'KEEP', value })
    const seen: unknown[] = [
      snapshot.context.kept,
      (await k.getSnapshot())?.context.kept,
      await k.select('kept'),
      ((await historyOf(k)).at(-1)!.command as { event?: { value: unknown } }).event?.value,
    ]
    for await (const { context } of k.changes({ afterSeq: 1 })) {
      seen.push(context.kept)
      break
    }
    for (const one of seen) assert.deepEqual(one, value)
  })
}

function errorsContract(fixture: FixtureMaker): void {
  const refusals: readonly [string, object, (client: Client) => Promise<unknown> | unknown][] = [
    ['an unknown actor type', { code: 'NotFound' }, client => client.actor(keeper, 'k')],
    ['an empty key', { code: 'InvalidEvent' }, client => client.actor(counter, '')],
    [
      'an event without a type',
      { code: 'InvalidEvent', actorId: 'counter/c', message: /'type'/ },
      client => client.actor(counter, 'c').send({} as CounterEvent),
    ],
    [
      'a reserved event type',
      { code: 'InvalidEvent', message: /reserved/ },
      client => client.actor(counter, 'c').send({ type: 'xstate.init' } as unknown as CounterEvent),
    ],
    [
      'an unstarted actor whose definition has no create',
      { code: 'NotFound', actorId: 'strict/s', retryable: false },
      client => client.actor(strict, 's').send({ type: 'A' }),
    ],
    [
      'an event that the state does not handle',
      { code: 'NotHandled', actorId: 'strict/t', details: { event: 'A', value: 'on' } },
      async client => {
        await client.actor(strict, 't').start(undefined)
        await client.actor(strict, 't').ask({ type: 'A' })
      },
    ],
    [
      'a step that throws',
      {
        code: 'StepFailed',
        actorId: 'counter/c',
        message: /because/,
        retryable: false,
        cause: /^RangeError: because$/,
      },
      client => client.actor(counter, 'c').send({ type: 'BREAK', why: 'because' }),
    ],
    [
      'an oversized event',
      { code: 'InvalidEvent', message: /600\d\d\d bytes/ },
      client => client.actor(counter, 'c').send({ type: 'NOTE', text: 'x'.repeat(600_000) }),
    ],
    [
      'a negative timeout',
      { code: 'InvalidEvent' },
      client => client.actor(counter, 'c').ask(add(1), { timeoutMs: -1 }),
    ],
  ]

  for (const [what, expected, call] of refusals)
    test(`refused with a typed error: ${what}`, async () => {
      await using w = await fixture([counter, strict])
      await assert.rejects(
        async () => call(w.client),
        error => {
          assert.ok(error instanceof PerdureError)
          for (const [key, value] of Object.entries(expected)) {
            const found: unknown = error[key as keyof PerdureError]
            if (value instanceof RegExp) assert.match(String(found), value)
            else assert.deepEqual(found, value)
          }
          return true
        },
      )
    })
}

function inputsContract(fixture: FixtureMaker): void {
  const types = { events: {} as { type: 'PING'; url?: string } }
  const PING = { type: 'PING' } as const

  test('start: undefined starts an actor that declares no input, and no other', async t => {
    const inbox = defineWorkflow({
      type: 'inbox',
      version: '1',
      types,
      *run({ receive }) {
        return (yield* receive('PING')).type
      },
    })
    const greeter = defineWorkflow({
      type: 'greeter',
      version: '1',
      types,
      *run({ receive }, name: string) {
        yield* receive('PING')
        return name
      },
    })
    await using w = await fixture([inbox, greeter, errand, counter])
    if (w.isWeb) return t.skip('only the definition says whether it has an input')
    await assert.rejects(w.client.actor(inbox, 'sent').send(PING, {}), { code: 'NotFound' })
    await w.client.actor(inbox, 'sent').send(PING, { start: undefined })
    assert.equal(await w.client.actor(inbox, 'sent').output(), 'PING')
    assert.equal(
      (await w.client.actor(inbox, 'asked').ask(PING, { start: undefined })).snapshot.output,
      'PING',
    )
    assert.equal(
      (await w.client.actor(errand, 'one').ask({ type: 'PAY' }, { start: undefined })).handled,
      true,
    )
    await assert.rejects(w.client.actor(greeter, 'one').send(PING, { start: undefined }), {
      code: 'NotFound',
    })
    const created = await w.client.actor(counter, 'one').ask(add(2), { start: undefined })
    assert.equal(created.snapshot.context.n, 2)
  })

  test('a schema that throws or rejects refuses the value', async () => {
    const schemaOf = (validate: (value: unknown) => never | Promise<never>) => ({
      '~standard': { version: 1 as const, vendor: 'test', validate },
    })
    const thrower = () => assert.fail(new TypeError('Invalid URL'))
    const schemas = { input: schemaOf(thrower), events: { PING: schemaOf(async () => thrower()) } }
    const link = defineWorkflow({ type: 'link', version: '1', types, schemas, *run() {} })
    await using w = await fixture([link])
    const refusal = { code: 'InvalidEvent', message: /the schema threw TypeError: Invalid URL/ }
    await assert.rejects(w.client.actor(link, 'one').start(), refusal)
    await assert.rejects(w.client.actor(link, 'one').send(PING), refusal)
  })
}

function vainWaitsContract(fixture: FixtureMaker): void {
  const patience = { timeoutMs: 60_000 }

  test('a wait for an unknown state is refused before sending, listing the valid states', async t => {
    await using w = await fixture([errand, counter])
    if (w.isWeb) return t.skip('only the compiler knows the states')
    const one = w.client.actor(errand, 'one')
    const calls = (until: string) => [
      () => one.waitFor(until as 'paid', patience),
      () => one.start(undefined, { until: until as 'paid', ...patience }),
      () => one.ask({ type: 'PAY' }, { until: until as 'paid', start: undefined, ...patience }),
    ]
    for (const call of calls('payed'))
      await assert.rejects(call(), { code: 'InvalidEvent', message: /one of 'paid', .*, found 'payed'/ })
    for (const call of calls('#setled'))
      await assert.rejects(call(), { code: 'InvalidEvent', message: /one of '#settled', / })
    assert.equal(await one.getSnapshot(), undefined)
  })

  test('a wait fails when its actor ends in another state, and names that state', async () => {
    await using w = await fixture([errand])
    const one = w.client.actor(errand, 'one')
    await one.start(undefined)
    const ended = { code: 'NotFound', retryable: false, message: /ended.*'dropped'/ }
    const waiting = assert.rejects(one.waitFor('paid', patience), ended)
    const drop = () => one.ask({ type: 'DROP' }, { id: 'drop', until: 'paid', ...patience })
    await assert.rejects(drop(), { ...ended, message: /'paid' .* 'dropped'; command 'drop' is applied/ })
    await waiting
    await assert.rejects(drop(), ended)
    for (const until of ['paid', '#settled', () => false] as const)
      await assert.rejects(one.waitFor(until, patience), ended)
    const after = await one.ask({ type: 'DROP' }, { id: 'drop', until: 'done', ...patience })
    assert.deepEqual([after.duplicate, after.snapshot.value], [true, 'dropped'])
    await assert.rejects(one.ask({ type: 'PAY' }, { until: 'paid', ...patience }), { code: 'NotHandled' })
  })

  test('a wait for a list of states ends with any of them', async () => {
    await using w = await fixture([errand])
    const one = w.client.actor(errand, 'one')
    await one.start(undefined)
    const until = ['paid', 'dropped'] as const
    const waiting = one.waitFor(until, patience)
    const { snapshot } = await one.ask({ type: 'DROP' }, { until, ...patience })
    assert.deepEqual([snapshot.value, (await waiting).value], ['dropped', 'dropped'])
    await assert.rejects(one.waitFor([], patience), { code: 'InvalidEvent' })
  })

  test('a wait for an actor that ended in an error fails with that error as cause', async () => {
    await using w = await fixture([payment])
    const one = w.client.actor(payment, 'one')
    await one.start(undefined)
    for (let n = 0; n < 2; n++)
      await Promise.all(
        [one.waitFor('paid', patience), one.output(patience)].map(wait =>
          assert.rejects(wait, ({ code, cause }: PerdureError) => {
            assert.deepEqual([code, (cause as PerdureError).code], ['StepFailed', 'E_FUNDS'])
            return true
          }),
        ),
      )
  })

  test('a timer step that throws suspends its actor, which then refuses asks with that error', async () => {
    await using w = await fixture([alarm])
    const one = w.client.actor(alarm, 'one')
    await one.start(undefined)
    const { seq } = (await one.ask({ type: 'AFTER' })).snapshot
    await until(async () => (await one.getSnapshot())!.seq > seq || undefined)
    await assert.rejects(one.ask({ type: 'RESET' }), { message: /suspended.*no bell/s })
  })
}

function endsContract(fixture: FixtureMaker): void {
  test('terminate stops an actor in its state, is idempotent, and ends event handling', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    await c.send(add(1))
    await c.terminate('enough')
    await c.terminate('enough, I said')
    const { status, context, value } = (await c.getSnapshot())!
    assert.deepEqual([status, context.n, value], ['stopped', 1, 'counting'])
    await assert.rejects(c.ask(add(1)), { code: 'NotHandled', message: /has ended/ })
    await w.crash()
    assert.equal((await c.getSnapshot({ atSeq: 2 }))?.status, 'active')
    assert.equal(JSON.parse(JSON.stringify(await c.getSnapshot())).status, 'stopped')
    assert.equal((await c.start({ from: 0 })).created, false, 'its key is taken')
    assert.equal((await historyOf(c)).filter(one => one.command.kind === 'operator').length, 1)
    await assert.rejects(c.output(), { code: 'StepFailed', message: /stopped/ })
  })

  test('after the runtime stops, pending waits and new calls fail with retryable errors', async t => {
    await using w = await fixture([counter], { askTimeoutMs: 20_000 }, true)
    if (w.isWeb) return t.skip('it repeats requests until their timeouts')
    const c = w.client.actor(counter, 'c')
    await c.send(add(1))
    // In a cluster a wait outlasts the outage, so it ends by its signal.
    const isCluster = w.storesCommands === true
    const ending = new AbortController()
    const long = { timeoutMs: 600_000, signal: ending.signal }
    let tested = 0
    const never = ({ context }: { context: { n: number } }) => {
      tested = context.n
      return false
    }
    const waits = [
      c.waitFor(() => false, long),
      c.output(long),
      c.ask(add(1), { until: never, ...long }),
    ].map(wait => assert.rejects(wait, isCluster ? { name: 'AbortError' } : { code: 'Unavailable' }))
    // The ask subscribes after its reply. Until that is established, later commands are not sent.
    await c.send(add(1))
    await until(() => tested === 3 || undefined)
    await w.stop()
    const commands = [
      () => c.send(add(1)),
      () => c.ask(add(1)),
      () => c.start({ from: 1 }),
      () => c.terminate('no'),
    ]
    const reads = [
      () => c.getSnapshot(),
      () => c.select('n'),
      ...(isCluster ? [] : [() => c.waitFor(() => true, long)]),
      () => historyOf(c),
      async () => {
        for await (const _ of w.client.list(counter)) break
      },
      async () => {
        for await (const _ of c.changes({ afterSeq: 1 })) break
      },
    ]
    const failsWith = (code: string) => (call: () => Promise<unknown>) =>
      assert.rejects(call, error => {
        assert.ok(error instanceof PerdureError && error.code === code, `${call}: ${error}`)
        assert.equal(error.retryable, true)
        if (code === 'Timeout') assert.equal(typeof error.details?.commandId, 'string')
        return true
      })
    await Promise.all([
      ...commands.map(failsWith(isCluster ? 'Timeout' : 'Unavailable')),
      ...reads.map(failsWith('Unavailable')),
    ])
    if (isCluster) ending.abort()
    await Promise.all(waits)
  })
}
