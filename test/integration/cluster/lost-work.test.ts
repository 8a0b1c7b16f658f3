/**
 * A shop loses work in a restore, and its clients repeat that in another order. A provider that honors idempotency keys
 * judges it.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setup } from 'xstate'
import {
  type ActivityArguments,
  activity,
  defineMachine,
  defineWorkflow,
  type Runtime,
  saga,
  step,
  undo,
} from '#runtime/index.ts'
import { BackupFixture } from '#test/support/bank.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { restoreAndResume } from '#test/support/restores.ts'

/** What the provider has carried out, by key. */
const effects = new Map<string, string>()
const skipped: string[] = []

function provider(kind: string) {
  return async ({ input, idempotencyKey }: ActivityArguments<string>) => {
    const effect = `${kind} ${input}`
    if ((effects.get(idempotencyKey) ?? effect) !== effect) skipped.push(effect)
    else effects.set(idempotencyKey, effect)
  }
}
const timesOf = (effect: string) => [...effects.values()].filter(one => one === effect).length

const order = defineWorkflow({
  type: 'order',
  version: '1',
  types: { events: {} as { type: 'APPROVE' | 'OFFER'; by: string } },
  *run({ key, receive }) {
    yield* saga(function* () {
      yield* receive('APPROVE')
      yield* undo(() => step('refund', provider('refund'), { input: key }))
      yield* step('charge', provider('charge'), { input: key })
      yield* receive('OFFER')
      throw new Error('the offer was declined')
    })
  },
})

const account = defineWorkflow({
  type: 'account',
  version: '1',
  types: { events: {} as { type: 'PAY'; invoice: string } },
  *run({ receive, reply }) {
    for (;;) {
      const event = yield* receive('PAY')
      reply(event, yield* step('pay', provider('pay'), { input: event.invoice }))
    }
  },
})

const ticket = defineMachine({
  version: '1',
  machine: setup({
    types: { input: {} as string, context: {} as { seat: string } },
    actors: { charge: activity(provider('charge')) },
  }).createMachine({
    id: 'ticket',
    context: ({ input }) => ({ seat: input }),
    initial: 'charging',
    states: {
      charging: { invoke: { src: 'charge', input: ({ context }) => context.seat, onDone: 'paid' } },
      paid: { type: 'final' },
    },
  }),
})

const SEATS = ['s1', 's2', 's3', 's4', 's5', 's6']

async function buy(runtime: Runtime, seat: string): Promise<void> {
  await runtime.actor(ticket, seat).start(seat)
  await runtime.actor(ticket, seat).output()
}

async function approve(runtime: Runtime, key: string, by: string) {
  const handle = runtime.actor(order, key)
  await handle.start(undefined, { id: key.startsWith('named') ? key : undefined })
  await handle.send({ type: 'APPROVE', by })
  await handle.waitFor('#OFFER')
  return handle
}

const pay = (runtime: Runtime, invoice: string) => runtime.actor(account, 'a').call({ type: 'PAY', invoice })

async function backedUpShop(t: TestContext, shards: number | undefined) {
  effects.clear()
  const fixture = await BackupFixture.open(t, [order, account, ticket])
  const { url: servers } = await serverFor(t)
  const original = await fixture.start('original', shards ? { cluster: { servers, shards } } : {})
  // The shards have their last removals at different positions.
  for (const seat of SEATS) {
    await buy(original, seat)
    await original.actor(ticket, seat).erase()
  }
  await original.actor(account, 'a').start()
  await original.actor(order, 'earlier').start()
  await original.backup(fixture.path('backup'))
  return { fixture, servers, original }
}

for (const [source, shards] of [
  ['a data directory', undefined],
  ['a cluster', 2],
] as const)
  test(`the lost work of ${source} takes effect once in a restored cluster`, async t => {
    const { fixture, servers, original } = await backedUpShop(t, shards)
    const orders = ['earlier', 'named', 'unnamed']
    for (const key of orders) {
      const handle = await approve(original, key, 'ann')
      await handle.send({ type: 'OFFER', by: 'eve' })
      await assert.rejects(handle.output())
    }
    for (const seat of SEATS) await buy(original, seat)
    await pay(original, 'i-1')
    await fixture.stopAll()

    await restoreAndResume(
      fixture.path('backup'),
      '--nats',
      servers,
      '--cluster-name',
      'copy',
      '--shards',
      '2',
    )
    const copy = await fixture.start('copy', { cluster: { servers, name: 'copy' } })
    for (const invoice of ['i-2', 'i-1']) await pay(copy, invoice)
    for (const seat of SEATS.toReversed()) await buy(copy, seat)
    for (const key of orders.toReversed()) {
      const handle = await approve(copy, key, 'bob')
      await handle.cancel('refunded before the restore')
      await assert.rejects(handle.output())
    }
    const expected = [
      // Once for the erased ticket, and once for the next.
      ...[...SEATS, ...SEATS].map(seat => `charge ${seat}`),
      ...orders.flatMap(key => [`charge ${key}`, `refund ${key}`]),
      ...['pay i-1', 'pay i-2'],
    ]
    assert.deepEqual([...effects.values()].sort(), expected.sort())
    assert.deepEqual(skipped, [])
    await fixture.stopAll()
    assert.ok(fixture.verify('copy') > 0)
  })

test('where shards are merged, a new actor does not get the keys of an erased one', async t => {
  const { fixture } = await backedUpShop(t, 2)
  await fixture.stopAll()
  await restoreAndResume(fixture.path('backup'), fixture.path('directory'))
  const copy = await fixture.start('directory')
  for (const seat of SEATS) {
    await buy(copy, seat)
    assert.equal(timesOf(`charge ${seat}`), 2)
  }
})
