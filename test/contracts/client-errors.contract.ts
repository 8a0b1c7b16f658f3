/** Client contract: an error keeps its name, its fields and its defined class on its way through actors to a client. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign, createMachine, emit, setup } from 'xstate'
import { activity, asks, calls, defineClass, defineMachine, defineWorkflow, starts } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import type { FixtureMaker } from './client-fixtures.ts'

class AddressUnknown extends Error {
  readonly status = 422
  readonly headers = { authorization: 'SECRET' }
}
class Undeliverable extends Error {
  since = new Date(0)
}
defineClass('Undeliverable', {
  is: value => value instanceof Undeliverable,
  encode: ({ since }: Undeliverable) => since,
  decode: since => Object.assign(new Undeliverable(), { since }),
})

function fail(): never {
  throw Object.assign(new Undeliverable('returned', { cause: new AddressUnknown('no street') }), {
    since: new Date(5),
  })
}

function assertWhole(error: unknown): true {
  assert.ok(error instanceof Undeliverable)
  const { name, status, headers } = error.cause as AddressUnknown
  assert.deepEqual(
    [error.name, error.message, error.since, name, status, headers],
    ['Undeliverable', 'returned', new Date(5), 'AddressUnknown', 422, undefined],
  )
  return true
}

const ship = activity(async () => fail(), { retry: { attempts: 1 } })
const parcel = defineWorkflow({
  type: 'parcel',
  version: '1',
  actors: { ship },
  *run({ ship }) {
    yield* ship()
  },
})
const depot = defineMachine({
  type: 'depot',
  version: '1',
  create: () => undefined,
  selectors: { none: () => undefined },
  machine: createMachine({
    on: {
      FAIL: { actions: assign(fail) },
      RING: { actions: [emit({ type: 'ding' }), emit({ type: 'dong' })] },
    },
  }),
})
const order = defineWorkflow({
  type: 'order',
  version: '1',
  types: { events: {} as { type: 'TRACK' } },
  actors: { ship, child: parcel.machine, started: starts('parcel'), ask: asks('depot', 'none') },
  *run({ ship, child, started, ask, allSettled, receive, reject }) {
    const steps = [ship(), child(), started({ key: 'p' }), ask({ key: 'd', event: { type: 'FAIL' } })]
    const errors = (yield* allSettled(steps)).map(one => one.status === 'rejected' && one.reason)
    reject(yield* receive('TRACK'), errors[0])
    return errors
  },
})

const tracker = defineMachine({
  type: 'tracker',
  version: '1',
  machine: setup({ actors: { track: calls('order') } }).createMachine({
    context: { isWhole: false },
    initial: 'tracking',
    states: {
      tracking: {
        invoke: {
          src: 'track',
          input: { key: 'o', event: { type: 'TRACK' } },
          onError: {
            target: 'done',
            actions: assign({ isWhole: ({ event }) => assertWhole((event.error as Error).cause) }),
          },
        },
      },
      done: { type: 'final' },
    },
    output: ({ context }) => context.isWhole,
  }),
})

export function clientErrorsContract(name: string, open: FixtureMaker): void {
  test(`${name}: an error arrives whole from an activity, a child, a started actor, an ask, a call and a send`, async () => {
    await using fixture = await open([order, parcel, depot])
    const { client } = fixture
    const isWhole = (error: Error) => assertWhole(error.cause)
    await client.actor(order, 'o').start()
    await assert.rejects(client.actor(order, 'o').call({ type: 'TRACK' }), isWhole)
    assert.equal((await client.actor(order, 'o').output()).filter(assertWhole).length, 4)
    await assert.rejects(client.actor(parcel, 'p').output(), isWhole)
    await assert.rejects(client.actor(depot, 'd').send({ type: 'FAIL' }), isWhole)
    const history = await (await client.fetch(new Request('http://shop.test/actors/parcel/p/history'))).text()
    assert.match(history, /"name":"AddressUnknown","message":"no street","status":422/)
    assert.doesNotMatch(history, /SECRET/)
  })

  test(`${name}: a machine gets the rejection of its call as an instance of the defined class`, async () => {
    await using fixture = await open([order, parcel, depot, tracker])
    await fixture.client.actor(order, 'o').start()
    await fixture.client.actor(tracker, 't').start(undefined)
    assert.equal(await fixture.client.actor(tracker, 't').output(), true)
  })

  test(`${name}: on('*') hears events of every type`, async () => {
    await using fixture = await open([depot])
    const handle = fixture.client.actor(depot, 'd')
    const heard = new Set<string>()
    handle.on('*', event => heard.add(event.type))
    await until(() => handle.send({ type: 'RING' }).then(() => heard.size >= 2 || undefined))
    assert.deepEqual([...heard].sort(), ['ding', 'dong'])
  })
}
