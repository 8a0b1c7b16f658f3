import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setup } from 'xstate'
import {
  activity,
  asks,
  calls,
  defineMachine,
  defineStore,
  defineWorkflow,
  each,
  type PerdureError,
  saga,
  sends,
  starts,
  undo,
} from '#runtime/index.ts'
import { type Disturbance, type Exploration, ExploreError, explore } from '#runtime/tools/testing/index.ts'
import { type Bug, shipping } from './planted-bugs.ts'

const logger = { warn() {}, error() {} }
const quiet = { onProgress() {} }
const of = (...kinds: Disturbance['kind'][]) => ({
  ...quiet,
  only: ({ kind }: Disturbance) => kinds.includes(kind),
})
const labelsOf = (tried: readonly Disturbance[]) => tried.map(({ label }) => label)

async function failureOf(exploring: Promise<unknown>): Promise<ExploreError> {
  const error = await exploring.then(
    () => 'no failure',
    (thrown: unknown) => thrown,
  )
  assert.ok(error instanceof ExploreError, String(error))
  return error
}

const firstLine = ({ message }: Error) => message.split('\n')[0]

/** A workflow of one activity, whose output the scenario awaits. */
function oneStep(step: typeof nothing, rest: Partial<Exploration>): Exploration {
  const job = defineWorkflow({
    type: 'job',
    actors: { step },
    *run({ step }) {
      yield* step()
    },
  })
  return {
    actors: [job],
    logger,
    async scenario(runtime) {
      await runtime.actor(job, 'j').start()
      await runtime.actor(job, 'j').output()
    },
    check: () => true,
    ...rest,
  }
}
const nothing = activity(async (): Promise<void> => {})

suite("in a copy of the shop's workflow", () => {
  const reports: Record<Bug, string> = {
    'charge without its key': '`charge` of shipment/o-1 ran twice: the customer was charged twice',
    'missing compensation': 'shipment/o-1 was canceled during `charge`: the postage was never refunded',
    'overtaking compensation': 'shipment/o-1 was canceled during `book`: the parcel was never recalled',
  }
  for (const [bug, report] of Object.entries(reports) as [Bug, string][])
    test(`finds the ${bug}, with a label that repeats that one run`, async () => {
      const error = await failureOf(explore(() => shipping(bug), quiet))
      assert.equal(firstLine(error), report)
      assert.ok(error.cause instanceof assert.AssertionError)
      const only = /\{ only: '(.*)' \}$/.exec(error.message)?.[1]
      assert.equal(only, error.disturbance?.label)
      let runs = 0
      const counted = () => {
        runs++
        return { ...shipping(bug), logger }
      }
      assert.equal((await failureOf(explore(counted, { only }))).message, error.message)
      assert.equal(runs, 1)
    })

  test('shows what happened, in its order', async () => {
    const only = 'cancel:shipment/o-1:book:1'
    const { message } = await failureOf(explore(() => shipping('overtaking compensation'), { only }))
    assert.match(
      message,
      /→ .* canceled during `book`\n.* ran recall\('1 High Street'\)\n.* ran book\('1 High/s,
    )
  })

  test('a crash alone finds the charge without its key, and a failure alone the missing compensation', async () => {
    assert.equal(
      firstLine(await failureOf(explore(() => shipping('charge without its key'), of('crash')))),
      'a crash before it was stored that shipment/o-1 got the result of `charge`: the customer was charged twice',
    )
    assert.equal(
      firstLine(await failureOf(explore(() => shipping('missing compensation'), of('fail')))),
      '`book` of shipment/o-1 failed for good: the postage was never refunded',
    )
  })

  test('finds nothing without a bug, at any point, and shows its progress', async () => {
    const progress: string[] = []
    const tried = await explore(shipping, {
      onProgress: ({ done, total }) => progress.push(`${done}/${total}`),
    })
    const crashes = (seq: number) => ['before', 'after'].map(when => `crash-${when}:shipment/o-1:${seq}`)
    const attempts = (name: string) =>
      ['repeat', 'fail', 'cancel'].map(kind => `${kind}:shipment/o-1:${name}:1`)
    assert.deepEqual(labelsOf(tried), [
      ...[...crashes(1), ...attempts('charge'), ...crashes(2), ...attempts('book')],
      ...[...crashes(3), 'cancel:shipment/o-1:3', ...crashes(4)],
    ])
    assert.deepEqual(
      progress,
      tried.map((_, index) => `${index + 1}/15`),
    )
  })
})

test('disturbs the items of an each, in a child, of an actor that a machine has started', async () => {
  const tried = await explore(() => {
    const packed = new Set<string>()
    const pack = activity(async ({ input }: { input: string }) => void packed.add(input))
    const packing = defineWorkflow({
      type: 'packing',
      actors: { pack: each(pack) },
      *run({ pack }) {
        yield* pack(['tea', 'salt'])
      },
    })
    const parcel = defineWorkflow({
      type: 'parcel',
      actors: { packing },
      *run({ packing }) {
        yield* packing()
      },
    })
    const machine = setup({ actors: { ship: starts(parcel) } }).createMachine({
      id: 'order',
      initial: 'shipping',
      states: {
        shipping: { invoke: { src: 'ship', input: { key: 'p', input: undefined }, onDone: 'shipped' } },
        shipped: { type: 'final' },
        canceled: { type: 'final' },
      },
      on: { CANCEL: '.canceled' },
    })
    const order = defineMachine({ machine, cancelEvent: { type: 'CANCEL' } })
    return {
      actors: [order, parcel],
      scenario: runtime => runtime.actor(order, 'o').start(undefined, { until: 'shipped' }),
      async check(runtime, { disturbance, error }) {
        const ended = [
          await runtime.actor(order, 'o').getSnapshot(),
          await runtime.actor(parcel, 'p').getSnapshot(),
        ]
        const statuses = ended.map(snapshot => snapshot?.status).join()
        const isCanceled = disturbance?.kind === 'cancel'
        const canceled = disturbance?.actor === 'order/o' ? 'done,stopped' : 'error,stopped'
        assert.equal(statuses, isCanceled ? canceled : 'done,done')
        assert.equal(error !== undefined, isCanceled)
        assert.equal(packed.size, disturbance?.kind === 'fail' ? 1 : 2)
      },
    }
  }, quiet)
  const descriptions = tried.map(({ description }) => description.replace(/parcel\/p\/\S+/, 'the child'))
  for (const expected of [
    '`pack` of the child ran twice',
    '`pack` of the child failed for good',
    'parcel/p was canceled during `pack` of the child',
    'order/o was canceled during `pack` of the child',
  ])
    assert.equal(descriptions.filter(one => one === expected).length, 2, expected)
})

test('after a crash, events are applied once and in order, and waits and listeners miss nothing', async () => {
  const list = defineWorkflow({
    type: 'list',
    types: { events: {} as { type: 'ADD'; item: number }, emitted: {} as { type: 'ADDED' } },
    context: { items: [] as number[] },
    *run({ receive, reply, emit, context }) {
      while (context.items.length < 3) {
        const event = yield* receive('ADD')
        reply(event, context.items.push(event.item))
        emit({ type: 'ADDED' })
      }
      return context.items
    },
  })
  await explore(() => {
    let heard = 0
    let seen: unknown
    return {
      actors: [list],
      async scenario(runtime) {
        const handle = runtime.actor(list, 'l')
        handle.on('ADDED', () => heard++)
        await handle.start()
        const between = handle.waitFor(({ context }) => context.items.length === 2).then(({ seq }) => seq)
        const calls = [7, 8, 9].map(item => handle.call({ type: 'ADD', item }))
        seen = await Promise.all([handle.output(), between, ...calls])
      },
      check: () => assert.deepEqual([seen, heard], [[[7, 8, 9], 3, 1, 2, 3], 3]),
    }
  }, of('crash'))
})

test('finds code that does not replay, even if the check does not look', async () => {
  const error = await failureOf(
    explore(() => {
      let outside = 0
      const job = defineWorkflow({
        type: 'job',
        actors: { step: activity(async (_: { input: number }) => {}) },
        *run({ step }) {
          yield* step(outside++)
        },
      })
      return { actors: [job], scenario: runtime => runtime.actor(job, 'j').start(), check: () => true }
    }, quiet),
  )
  assert.match(
    firstLine(error)!,
    /^without any disturbance: .*a replay of this workflow differs from its run/,
  )
})

test('a step that always throws hides no other, and fails no run that a label repeats', async () => {
  const refuse = () => assert.fail('refused')
  const machine = setup({}).createMachine({
    id: 'gate',
    on: { OPEN: { guard: refuse }, KNOCK: { guard: refuse } },
  })
  const gate = defineMachine({ machine })
  const withGate = (hasBug: boolean) => (): Exploration => {
    const job = defineWorkflow({
      type: 'job',
      actors: { step: activity(async ({ attempt }) => attempt), tell: sends(gate) },
      *run({ step, tell }) {
        if ((yield* step()) > 1 && hasBug) yield* tell({ key: 'g', event: { type: 'KNOCK' } })
      },
    })
    return {
      actors: [gate, job],
      logger,
      async scenario(runtime) {
        await runtime.actor(gate, 'g').start(undefined)
        await assert.rejects(runtime.actor(gate, 'g').send({ type: 'OPEN' }))
        await runtime.actor(job, 'j').start()
      },
      check: () => true,
    }
  }
  const error = await failureOf(explore(withGate(true), of('crash')))
  assert.match(firstLine(error)!, /gate\/g got KNOCK, and threw/)
  assert.equal((await explore(withGate(false), { only: error.disturbance!.label })).length, 1)
})

test('repeats an attempt that hands its completion to someone else', async () => {
  const error = await failureOf(
    explore(() => {
      let tickets = 0
      const step = activity(async ({ elsewhere }): Promise<void> => {
        tickets++
        await elsewhere()
      })
      const { actors } = oneStep(step, {})
      return {
        actors,
        scenario: runtime => runtime.actor(actors[0] as never, 'j').start(undefined as never),
        check: () => tickets === 1,
      }
    }, of('repeat')),
  )
  assert.equal(firstLine(error), '`step` of job/j ran twice: the check returned false')
})

test('refuses to pass over an attempt on a worker, unless it is told to', async () => {
  const step = activity(async (): Promise<void> => {}, { queue: 'mail' })
  const job = defineWorkflow({
    type: 'job',
    actors: { step },
    *run({ step }) {
      yield* step()
    },
  })
  const onWorker = (): Exploration => {
    return {
      actors: [job],
      queues: 'elsewhere',
      logger,
      check: () => true,
      async scenario(runtime) {
        const handle = runtime.actor(job, 'j')
        await handle.start()
        const poll = new Request('http://localhost/queues/mail/poll', {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify({ activities: ['step'], leaseMs: 15_000, timeoutMs: 0 }),
        })
        await runtime.advance(0)
        if ((await handle.getSnapshot())?.status === 'active') await runtime.fetch(poll)
      },
    }
  }
  assert.match((await failureOf(explore(onWorker, quiet))).message, /^`step` ran on a worker, where explore/)
  assert.deepEqual(labelsOf(await explore(onWorker, of('cancel'))), ['cancel:job/j:1', 'cancel:job/j:2'])
  const local = await explore(() => oneStep(step, {}), of('repeat', 'fail'))
  assert.deepEqual(labelsOf(local), ['repeat:job/j:step:1', 'fail:job/j:step:1'])
})

test('tells what has happened to a queued activity without the names of operations', async () => {
  const step = activity(async (): Promise<void> => {}, { queue: 'mail' })
  const { message } = await failureOf(explore(() => ({ ...oneStep(step, {}), check: () => false }), quiet))
  assert.match(message, /\n {2}`step` of job\/j was taken from its queue\n/)
  assert.doesNotMatch(message, /claim|operation/)
})

test('with lostReplies, finds a failed step whose effect nothing undoes', async () => {
  const holding = (): Exploration => {
    let isHeld = false
    const hold = activity(
      async (): Promise<void> => {
        isHeld = true
      },
      { retry: { attempts: 3 } },
    )
    return oneStep(hold, { check: (_, { error }) => isHeld === (error === undefined) })
  }
  const error = await failureOf(explore(holding, { ...of('fail'), lostReplies: true }))
  assert.equal(firstLine(error), '`step` of job/j took effect, but failed for good: the check returned false')
  const repeated = await failureOf(explore(holding, { only: error.disturbance!.label }))
  assert.equal(repeated.message, error.message)
})

test('an activity with `once` is not repeated, and may fail by a crash; one that is retried forever does not fail', async () => {
  const errors = new Set<unknown>()
  const once = await explore(
    () => {
      let runs = 0
      return oneStep(
        activity(async (): Promise<void> => void runs++, { once: true }),
        {
          check(_, { error }) {
            errors.add((error?.cause as PerdureError | undefined)?.code)
            return runs <= 1
          },
        },
      )
    },
    of('crash', 'repeat'),
  )
  assert.deepEqual(new Set(once.map(({ kind }) => kind)), new Set(['crash']))
  assert.deepEqual(errors, new Set([undefined, 'OutcomeUnknown']))
  const forever = activity(async () => {}, { retry: { attempts: Number.POSITIVE_INFINITY } })
  assert.deepEqual(labelsOf(await explore(() => oneStep(forever, {}), of('fail', 'repeat'))), [
    'repeat:job/j:step:1',
  ])
})

test('an activity that fails when it is repeated fails the scenario', async () => {
  const error = await failureOf(
    explore(() => {
      let runs = 0
      const insert = activity(async () => assert.ok(runs++ === 0, 'the row exists'))
      return oneStep(insert, {})
    }, of('repeat')),
  )
  assert.match(firstLine(error)!, /^`step` of job\/j ran twice: .*not reached within/)
  assert.match(error.message, /the row exists/)
})

test('a wait that a failure has made vain ends, also while timers go on', async () => {
  const job = defineWorkflow({
    type: 'job',
    actors: { step: nothing },
    *run({ step, sleep }) {
      try {
        yield* step()
      } catch {
        for (;;) yield* sleep('1d')
      }
    },
  })
  const codes: unknown[] = []
  const check: Exploration['check'] = (_, { error }) => codes.push((error as PerdureError | undefined)?.code)
  await explore(() => oneStep(nothing, { actors: [job], check }), of('fail'))
  assert.deepEqual(codes, [undefined, undefined, 'Timeout'])
})

suite('says what is wrong with a scenario that', () => {
  const messageOf = async (rest: () => Partial<Exploration>, options = {}) =>
    (await failureOf(explore(() => oneStep(nothing, rest()), { ...quiet, ...options }))).message

  test('fails without a disturbance, and cleans up', async () => {
    let cleanups = 0
    const message = await messageOf(() => ({ check: () => false, cleanup: () => cleanups++ }))
    assert.match(message, /^without any disturbance: the check returned false/)
    assert.equal(cleanups, 1)
  })

  test('is not deterministic', async () => {
    const scenarioWith = (keys: string[]) => () => {
      const { actors } = oneStep(nothing, {})
      const key = keys.shift()!
      return {
        scenario: runtime => runtime.actor(actors[0] as never, key).start(undefined as never),
      } satisfies Partial<Exploration>
    }
    assert.match(
      await messageOf(scenarioWith(['a', 'b'])),
      /not deterministic: "job\/a started" happened more often/,
    )
    assert.match(
      await messageOf(scenarioWith(['a', 'a', 'b'])),
      /not deterministic: .* the point crash-before:job\/a:1/,
    )
    let shared = 0
    assert.match(
      await messageOf(() => ({ check: () => ++shared === 1 })),
      /only its second run failed.*Create all state/s,
    )
  })

  test('never ends', async () => {
    const hanging = await messageOf(() => ({ scenario: () => new Promise(() => {}) }), { timeoutMs: 1 })
    assert.match(hanging, /the scenario does not end: nothing was committed for 1 ms/)
    const job = defineWorkflow({
      type: 'job',
      actors: { step: nothing },
      *run({ step }) {
        for (;;) yield* step()
      },
    })
    const endless = await messageOf(() => ({ actors: [job] }))
    assert.match(
      endless,
      /the scenario does not end: it is still going on after 2000 commits.*job\/j ran step\(\)/s,
    )
    assert.ok(endless.split('\n').length < 40)
  })

  test('does or checks nothing', async () => {
    assert.match(await messageOf(() => ({ scenario() {} })), /has started no actor/)
    assert.match(await messageOf(() => ({}), { only: () => false }), /'only' chose none of 7 disturbances/)
    for (const check of [undefined, () => {}])
      await assert.rejects(
        explore(() => oneStep(nothing, { check })),
        /option check: expected a function that throws/,
      )
  })

  test('is given with a wrong label or option', async () => {
    assert.match(
      await messageOf(() => ({}), { only: 'fail:job/j:stop:1' }),
      /the nearest are: fail:job\/j:step:1/,
    )
    await assert.rejects(
      explore(oneStep(nothing, {}) as never),
      /a function that returns \{ actors, scenario, check \}/,
    )
    await assert.rejects(explore(shipping, { onyl: 'x' } as never), /did you mean 'only'/)
    await assert.rejects(
      explore(() => ({ ...shipping(), activities: { bok: async () => {} } })),
      /replaces nothing/,
    )
  })
})

test('calls lists an attempt as often as its function has run', async () => {
  const counts: Record<string, number> = {}
  const check: Exploration['check'] = (runtime, { disturbance }) => {
    counts[disturbance?.kind ?? 'none'] = runtime.calls('step').length
  }
  await explore(() => oneStep(nothing, { check }), of('repeat', 'fail'))
  assert.deepEqual(counts, { none: 1, repeat: 2, fail: 0 })
})

for (const verb of ['asks', 'calls'])
  test(`a cancellation overtakes the answer to ${verb}, so an undo that follows it is too late`, async () => {
    const stock = defineWorkflow({
      type: 'stock',
      create: () => undefined,
      types: { events: {} as { type: 'TAKE' } | { type: 'FREE' } },
      context: { isTaken: false },
      selectors: { isTaken: ({ context }) => context.isTaken },
      *run({ receive, reply, context }) {
        for (;;) {
          const event = yield* receive(['TAKE', 'FREE'])
          context.isTaken = event.type === 'TAKE'
          reply(event, true)
        }
      },
    })
    const exploration = (isUndoneFirst: boolean) => (): Exploration => {
      const checkout = defineWorkflow({
        type: 'checkout',
        actors: { asks: asks(stock, 'isTaken'), calls: calls(stock), free: sends(stock) },
        *run({ asks, calls, free }) {
          yield* saga(function* () {
            const release = () => undo(() => free({ key: 'tea', event: { type: 'FREE' } }))
            const question = { key: 'tea', event: { type: 'TAKE' as const } }
            if (isUndoneFirst) yield* release()
            yield* verb === 'asks' ? asks(question) : calls(question)
            if (!isUndoneFirst) yield* release()
          })
        },
      })
      return {
        actors: [stock, checkout],
        logger,
        scenario: runtime => runtime.actor(checkout, 'o').start(),
        async check(runtime) {
          const { status } = (await runtime.actor(checkout, 'o').getSnapshot())!
          const { context } = (await runtime.actor(stock, 'tea').getSnapshot())!
          assert.ok(context.isTaken === (status === 'done'), 'the unit was never freed')
        },
      }
    }
    const error = await failureOf(explore(exploration(false), of('cancel')))
    assert.equal(firstLine(error), `checkout/o was canceled during \`${verb}\`: the unit was never freed`)
    assert.deepEqual(labelsOf(await explore(exploration(true), of('cancel'))), [
      `cancel:checkout/o:${verb}:1`,
      'cancel:stock/tea:2',
    ])
  })

test('the cancellation of a store names no state', async () => {
  const counter = defineStore({ type: 'counter', store: { context: {}, on: {} } })
  const tried = await explore(
    () => ({
      actors: [counter],
      logger,
      scenario: runtime => runtime.actor(counter, 'c').start(undefined),
      check: async runtime => assert.ok(await runtime.actor(counter, 'c').getSnapshot()),
    }),
    of('cancel'),
  )
  assert.deepEqual(
    tried.map(({ description }) => description),
    ['counter/c was canceled during a step'],
  )
})
