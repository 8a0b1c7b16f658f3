/** Which finished activities an upgrade by `migrate` would run again. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow } from '#runtime/index.ts'
import { Deploys } from '#test/support/edited-code.ts'
import { engineFixture, gate } from '#test/support/engine-fixture.ts'
import { HOUR, startOld } from '#test/support/versioned-orders.ts'

const step = activity(async () => true)
const shared = {
  type: 'order',
  actors: { reserve: step, charge: step, ship: step, audit: step },
  types: { events: {} as { type: 'APPROVE' | 'RATE' } },
}

const v1 = defineWorkflow({
  ...shared,
  version: '1',
  *run({ reserve, charge, ship, receive, sleep }) {
    yield* reserve()
    yield* receive('APPROVE')
    yield* charge()
    yield* sleep(HOUR)
    yield* ship()
    yield* receive('RATE')
  },
})

interface Resuming {
  readonly skips?: readonly string[]
  readonly audits?: true
}

/** The preview for an order that waits for its rating. */
async function previewOf(resuming: Resuming) {
  const v2 = defineWorkflow({
    ...shared,
    version: '2',
    previous: [v1],
    migrate: () => resuming,
    *run({ reserve, charge, ship, audit, receive, sleep }, { skips = [], audits }: Resuming) {
      if (!skips.includes('reserve')) yield* reserve()
      if (audits) yield* audit()
      if (!skips.includes('charge')) {
        yield* receive('APPROVE')
        yield* charge()
        yield* sleep(HOUR)
      }
      if (!skips.includes('ship')) yield* ship()
      yield* receive('RATE')
    },
  })
  await using rt = await engineFixture([v2])
  const order = rt.actor(v2, 'o')
  await startOld(rt, 'order/o')
  await order.ask({ type: 'APPROVE' }, { until: 'sleep' })
  await rt.advance(HOUR)
  const { seq } = await order.waitFor('#RATE')
  const { status, repeats, mayRepeat } = await rt.engine.service.revisions.previewUpgrade('order/o')
  assert.deepEqual([status, (await order.getSnapshot())?.seq, rt.calls('reserve').length], ['ready', seq, 1])
  return { repeats, mayRepeat }
}

test('names them also behind events and timers', async () => {
  assert.deepEqual(await previewOf({}), { repeats: ['reserve', 'charge', 'ship'], mayRepeat: [] })
})

test('leaves out those that the new input skips', async () => {
  assert.deepEqual(await previewOf({ skips: ['reserve', 'charge'] }), { repeats: ['ship'], mayRepeat: [] })
  assert.deepEqual(await previewOf({ skips: ['reserve', 'charge', 'ship'] }), { repeats: [], mayRepeat: [] })
})

test('cannot tell behind a new activity, whose result is not known', async () => {
  assert.deepEqual(await previewOf({ audits: true }), { repeats: ['reserve'], mayRepeat: ['charge', 'ship'] })
})

test('any call of a busy workflow may run again', async () => {
  const actors = { reserve: step, charge: activity(() => gate().opened), ship: step }
  const version = (name: string, previous: readonly never[] = []) =>
    defineWorkflow({
      type: 'order',
      version: name,
      previous,
      actors,
      migrate: () => undefined,
      *run({ reserve, charge, ship }) {
        yield* reserve()
        yield* charge()
        yield* ship()
      },
    })
  const v2 = version('2', [version('1') as never])
  await using rt = await engineFixture([v2])
  await startOld(rt, 'order/o')
  await rt.actor(v2, 'o').waitFor('charge')
  const { status, mayRepeat } = await rt.engine.service.revisions.previewUpgrade('order/o')
  assert.deepEqual([status, mayRepeat], ['busy', ['reserve', 'charge']])
})

test("any finished call may run again if the old version's code is gone", async t => {
  const site = new Deploys(t)
  await site.deploy(v1)
  await site.send('o')
  await site.deploy(
    defineWorkflow({
      ...shared,
      version: '2',
      migrate: () => undefined,
      *run({ reserve, receive }) {
        yield* reserve()
        yield* receive('RATE')
      },
    }),
  )
  const { status, repeats, mayRepeat } = await site.runtime.engine.service.revisions.previewUpgrade('order/o')
  assert.deepEqual({ status, repeats, mayRepeat }, { status: 'ready', repeats: [], mayRepeat: ['reserve'] })
})

/** An order of version 1 has been charged, and waits for its approval. */
async function previewOfMovedCharge({ oldChargesAgain }: { oldChargesAgain: boolean }) {
  const old = defineWorkflow({
    ...shared,
    version: '1',
    *run({ charge, receive }) {
      yield* charge()
      yield* receive('APPROVE')
      if (oldChargesAgain) yield* charge()
    },
  })
  const v2 = defineWorkflow({
    ...shared,
    version: '2',
    previous: [old],
    migrate: () => undefined,
    *run({ audit, charge, race, receive, sleep }) {
      const { first } = yield* race({ rated: receive('RATE'), approved: receive('APPROVE') })
      if (first === 'rated') return
      yield* audit()
      yield* sleep(HOUR)
      yield* charge()
    },
  })
  await using rt = await engineFixture([v2])
  await startOld(rt, 'order/o')
  await rt.actor(v2, 'o').waitFor('#APPROVE')
  const { status, repeats, mayRepeat } = await rt.engine.service.revisions.previewUpgrade('order/o')
  assert.deepEqual([status, repeats, rt.calls('charge').length], ['ready', [], 1])
  return mayRepeat
}

test('names one that the new code has moved behind the event that the workflow waits for', async () => {
  assert.deepEqual(await previewOfMovedCharge({ oldChargesAgain: false }), ['charge'])
})

test('leaves out a later call that the old code would make too', async () => {
  assert.deepEqual(await previewOfMovedCharge({ oldChargesAgain: true }), [])
})
