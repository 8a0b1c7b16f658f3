/** Edge cases of event time: missing versions, a stopping runtime, a full inbox, the time of children. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, suite, test } from 'node:test'
import { assign, setup } from 'xstate'
import { limits as defaults, type Limits } from '#actors/limits/limits.ts'
import { openJournal } from '#journal/index.ts'
import type { ActivityOptions } from '#machines/index.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { EventTimeEmbedded } from '#runtime/hosts/embedded/event-time.ts'
import { type AnyDefinition, activity, defineMachine } from '#runtime/index.ts'
import { createEventTimeRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

const resting = setup({ types: { events: {} as { type: 'GO' } } }).createMachine({
  id: 'nap',
  initial: 'asleep',
  on: { GO: {} },
  states: { asleep: { after: { 1000: 'awake' } }, awake: {} },
})
const nap = (version: string) => defineMachine({ machine: resting, version, create: () => undefined })

/** Always has a timer pending, so `finish()` never completes. */
const pulse = defineMachine({
  version: '1',
  create: () => undefined,
  machine: setup({ types: { events: {} as { type: 'GO' } } }).createMachine({
    id: 'pulse',
    initial: 'on',
    on: { GO: {} },
    states: { on: { after: { 1000: 'off' } }, off: { after: { 1000: 'on' } } },
  }),
})

/** An actor whose activity is completed externally by token, with two attempts. */
function elsewhereActor(tokens: string[], policy: ActivityOptions) {
  const errand = activity(
    async ({ token, elsewhere }) => {
      tokens.push(token)
      return elsewhere()
    },
    { retry: { attempts: 2, initialMs: 1 }, ...policy },
  )
  return defineMachine({
    version: '1',
    create: () => undefined,
    machine: setup({
      types: { context: {} as { failed: string }, events: {} as { type: 'GO' } },
      actors: { errand },
    }).createMachine({
      id: 'errand',
      context: { failed: '' },
      initial: 'running',
      on: { GO: {} },
      states: {
        running: {
          invoke: {
            src: 'errand',
            onDone: 'over',
            onError: {
              target: 'over',
              actions: assign({ failed: ({ event }) => (event.error as Error).message }),
            },
          },
        },
        over: {},
      },
    }),
  })
}

suite('event time', () => {
  let path: string
  const warnings: object[] = []
  const logger = { warn: (facts: object) => warnings.push(facts), error: () => {} }
  const begin = (actor: AnyDefinition, limits: Partial<Limits> = {}) =>
    createEventTimeRuntime({ actors: [actor], path, logger, limits })

  beforeEach(() => {
    path = mkdtempSync(join(tmpdir(), 'perdure-event-time-'))
    warnings.length = 0
  })
  afterEach(() => rmSync(path, { recursive: true, force: true }))

  test('after a fix, the timers of suspended actors fire before their next events, and before finish() resolves', async () => {
    const offer = (isFixed: boolean) =>
      defineMachine({
        version: '1',
        create: () => undefined,
        machine: setup({}).createMachine({
          id: 'offer',
          initial: 'open',
          states: {
            open: { after: { 1000: { guard: () => isFixed || assert.fail('a bug'), target: 'reminded' } } },
            reminded: { after: { 1000: 'expired' }, on: { ACCEPT: 'accepted' } },
            expired: {},
            accepted: {},
          },
        }),
      })
    const [broken, fixed] = [offer(false), offer(true)]
    const keys = Array.from({ length: 30 }, (_, n) => `k${n}`)
    {
      await using runtime = await begin(broken)
      await Promise.all(keys.map(key => runtime.replay(broken, key, { type: 'OPEN' }, { at: 0 })))
      await runtime.finish()
    }
    await using runtime = await begin(fixed)
    await Promise.all([runtime.replay(fixed, 'k9', { type: 'ACCEPT' }, { at: 5000 }), runtime.finish()])
    for (const key of keys)
      assert.equal((await runtime.actor(fixed, key).getSnapshot())?.value, 'expired', key)
  })

  test('an actor whose version is missing keeps its timer and does not block others', async () => {
    const before = await begin(nap('1'))
    for (const key of ['a', 'b', 'c'])
      await before.replay(nap('1'), key, { type: 'GO' }, { id: '1', at: 1000 })
    await before.stop()
    const other = nap('2')
    const without = await begin(other, { dueActorsPageMax: 2 })
    await without.replay(other, 'z', { type: 'GO' }, { id: '1', at: 9000 })
    await without.finish()
    assert.equal((await without.actor(other, 'z').getSnapshot())?.value, 'awake')
    assert.ok(warnings.length > 0, 'its absence is logged')
    await without.stop()
    const again = nap('1')
    const after = await begin(again)
    await after.finish()
    assert.equal((await after.actor(again, 'a').getSnapshot())?.value, 'awake')
    await after.stop()
  })

  test('pending and later calls are rejected when the runtime stops', async () => {
    const runtime = await begin(pulse)
    await runtime.replay(pulse, 'p', { type: 'GO' }, { id: '1', at: 1000 })
    const finished = runtime.finish()
    const told = assert.rejects(finished, { code: 'Unavailable' })
    await runtime.stop()
    await told
    await assert.rejects(runtime.replay(pulse, 'p', { type: 'GO' }, { id: '2', at: 2000 }), {
      code: 'Unavailable',
    })
    await assert.rejects(runtime.settled(pulse, 'p'), { code: 'Unavailable' })
    await assert.rejects(runtime.finish(), { code: 'Unavailable' })
  })

  test('an event with an invalid time is refused', async () => {
    const runtime = await begin(pulse)
    const given = runtime.replay(pulse, 'p', { type: 'GO' }, { at: Number.NaN })
    await assert.rejects(given, { code: 'InvalidEvent', message: /expected milliseconds since 1970 as 'at'/ })
    await runtime.stop()
  })

  test('timers that do not fit into the inbox fire later', async () => {
    const actor = nap('1')
    const runtime = await begin(actor, { inboxCommandsMax: 2, journalFullRetryMs: 1 })
    const keys = Array.from({ length: 12 }, (_, n) => `k${n}`)
    for (const key of keys) await runtime.replay(actor, key, { type: 'GO' }, { id: '1', at: 1000 })
    await runtime.finish()
    for (const key of keys) assert.equal((await runtime.actor(actor, key).getSnapshot())?.value, 'awake')
    await runtime.stop()
  })

  for (const [what, policy, message] of [
    ['silence', { heartbeatMs: 250 }, /no heartbeat in time/],
    ['slowness', { attemptMs: 250 }, /no result in time/],
  ] as const)
    test(`${what} of an external worker fails its attempt in real time, after a restart too`, async () => {
      const tokens: string[] = []
      const actor = elsewhereActor(tokens, policy)
      const first = await begin(actor)
      await first.replay(actor, 'e', { type: 'GO' }, { id: '1', at: 1000 })
      await until(() => tokens[0])
      await first.stop()
      const runtime = await begin(actor)
      // This later event waits until the activity has ended.
      await runtime.replay(actor, 'e', { type: 'GO' }, { id: '2', at: 2000 })
      const { context } = (await runtime.actor(actor, 'e').getSnapshot())!
      assert.match(context.failed, message)
      assert.equal(tokens.length, 2)
      await runtime.stop()
    })

  /** A parent that records each event with its time, including the end of its child after one second. */
  function parentOfOne() {
    const child = setup({}).createMachine({
      id: 'child',
      initial: 'busy',
      states: { busy: { after: { 1000: 'over' } }, over: { type: 'final' } },
    })
    const parent = defineMachine({
      version: '1',
      create: () => undefined,
      machine: setup({
        types: {
          context: {} as { seen: readonly string[] },
          events: {} as { type: 'GO' } | { type: 'NOTE' },
        },
        actors: { child },
        actions: {
          see: assign({
            seen: ({ context }, what: string) => [...context.seen, `${what}@${Date.now()}`],
          }),
        },
      }).createMachine({
        id: 'parent',
        context: { seen: [] },
        initial: 'idle',
        on: { NOTE: { actions: { type: 'see', params: 'note' } } },
        states: {
          idle: { on: { GO: 'waiting' } },
          waiting: { invoke: { src: 'child', onDone: 'told' } },
          told: { entry: { type: 'see', params: 'told' }, after: { 500: 'over' } },
          over: { entry: { type: 'see', params: 'over' } },
        },
      }),
    })
    return parent
  }

  test('steps after the end of a child continue from the time of that end', async () => {
    const parent = parentOfOne()
    const runtime = await begin(parent)
    const sent = [
      runtime.replay(parent, 'p', { type: 'GO' }, { id: '1', at: 10_000 }),
      runtime.replay(parent, 'p', { type: 'NOTE' }, { id: '2', at: 11_200 }),
    ]
    await Promise.all(sent)
    await runtime.finish()
    const seen = (await runtime.actor(parent, 'p').getSnapshot())?.context.seen
    assert.deepEqual(seen, ['told@11000', 'note@11200', 'over@11500'])
    await runtime.stop()
  })

  test('a child whose start is pending at a crash is awaited after the restart', async () => {
    const parent = parentOfOne()
    const killed = new EventTimeEmbedded({
      actors: [parent],
      clock: new SystemClock(),
      // One step per commit, so the child's start stays pending.
      limits: { ...defaults, commitCommandsMax: 1 },
      logger,
      mintId: () => 'go',
      openJournal: () => openJournal({ path, holder: { pid: 1, host: 'here', program: 'test', since: 0 } }),
    })
    await killed.replay(parent, 'p', { type: 'GO' }, { id: '1', at: 10_000 })
    const { host, journal } = killed.shard
    host.kill()
    assert.deepEqual(
      journal.pending().map(({ target }) => target),
      ['parent/p/0%2Eparent%2Ewaiting'],
    )
    journal.close()
    const runtime = await begin(parent)
    await runtime.replay(parent, 'p', { type: 'NOTE' }, { id: '2', at: 11_200 })
    await runtime.finish()
    const seen = (await runtime.actor(parent, 'p').getSnapshot())?.context.seen
    assert.deepEqual(seen, ['told@11000', 'note@11200', 'over@11500'])
    await runtime.stop()
  })
})
