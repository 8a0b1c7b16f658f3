/** An actor obeys its own version, also in its selectors and its memory of calls. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { calls, defineMachine, defineStore, defineWorkflow } from '#runtime/index.ts'
import { redeploys } from '#test/support/redeploys.ts'
import { retryAll } from '#test/support/retry-fixture.ts'
import { until } from '#test/support/until.ts'

test('a selector is that of the own version, unless that version lacks it or is not listed', async t => {
  const deploy = redeploys(t)
  const store = { context: { balance: 50 }, on: { touch: (context: { balance: number }) => context } }
  const inEuros = defineStore({
    type: 'wallet',
    version: '1',
    store,
    selectors: { cents: ({ context }) => context.balance * 100 },
  })
  const inCents = (previous: (typeof inEuros)[]) =>
    defineStore({
      type: 'wallet',
      version: '2',
      previous,
      store,
      selectors: { cents: ({ context }) => context.balance, raw: ({ context }) => context.balance },
    })
  const first = await deploy(inEuros)
  await first.runtime.actor(inEuros, 'old').start()
  await first.runtime.actor(inEuros, 'old').terminate('it is closed')

  const wallet = inCents([inEuros])
  const { runtime } = await deploy(wallet)
  await runtime.actor(wallet, 'new').start()
  assert.equal(await runtime.actor(wallet, 'old').select('cents'), 5_000)
  assert.equal(await runtime.actor(wallet, 'old').select('raw'), 50)
  assert.equal(await runtime.actor(wallet, 'new').select('cents'), 50)
  assert.equal(await runtime.actor(inEuros, 'new').select('cents'), 50)
  const response = await runtime.fetch(new Request('http://localhost/actors/wallet/old/select/cents'))
  assert.match(await response.text(), /\b5000\b/)

  const withoutOld = await deploy(inCents([]))
  assert.equal(await withoutOld.runtime.actor(wallet, 'old').select('cents'), 50)
})

test("a child's selector is not chosen by the version of its parent", async t => {
  const walletWith = (version: string, factor: number, previous: never[] = []) =>
    defineMachine({
      type: 'wallet',
      version,
      previous,
      machine: createMachine({ context: { balance: 50 } }),
      selectors: { cents: ({ context }) => context.balance * factor },
    })
  const wallet = walletWith('2', 1, [walletWith('1', 100) as never])
  const customer = defineWorkflow({
    type: 'customer',
    version: '1',
    actors: { wallet },
    *run({ wallet }) {
      yield* wallet(undefined)
    },
  })
  const { runtime } = await redeploys(t)(customer, wallet)
  const parent = runtime.actor(customer, 'c')
  await parent.start()
  assert.equal(await parent.child(wallet, 'wallet').select('cents'), 50)
})

for (const called of [
  'on the old version',
  'upgraded since',
  'moved by upgradeAt',
  'on the new version',
] as const)
  test(`a retry repeats no call that an old version has forgotten: the called workflow is ${called}`, async t => {
    const deploy = redeploys(t)
    const stockWith = (options: {
      version: string
      rememberIdsMs: number
      previous?: never[]
      upgradeAt?: 'continueAsNew'
    }) =>
      defineWorkflow({
        ...options,
        type: 'stock',
        types: { events: {} as { type: 'TAKE' } | { type: 'NOISE' } | { type: 'RENEW' } },
        context: { taken: 0 },
        *run({ receive, reject, context, continueAsNew }, taken: number | undefined) {
          context.taken = taken ?? 0
          for (;;) {
            const event = yield* receive(['TAKE', 'NOISE', 'RENEW'])
            if (event.type === 'RENEW') return yield* continueAsNew(context.taken)
            if (event.type === 'TAKE') context.taken++
            reject(event, new Error('sold out'))
          }
        },
      })
    const v1 = stockWith({ version: '1', rememberIdsMs: 1 })
    const stock = stockWith({
      version: '2',
      rememberIdsMs: 86_400_000,
      previous: [v1 as never],
      ...(called === 'moved by upgradeAt' && { upgradeAt: 'continueAsNew' }),
    })
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      actors: { take: calls(stock) },
      *run({ take }) {
        yield* take({ key: 's', event: { type: 'TAKE' } })
      },
    })
    if (called !== 'on the new version') await (await deploy(v1)).runtime.actor(v1, 's').start(0)
    const { runtime } = await deploy(stock, order)
    const handle = runtime.actor(stock, 's')
    await handle.start(0)
    await runtime.actor(order, 'o').start()
    await assert.rejects(runtime.actor(order, 'o').output(), /sold out/)
    const failedAt = Date.now()
    await until(() => Date.now() > failedAt + 2 || undefined)
    // A workflow's state also keeps its last 64 calls, so more calls than that must follow.
    const laterIds = Array.from({ length: 70 }, (_, index) => `noise-${index}`)
    await Promise.allSettled(laterIds.map(id => handle.call({ type: 'NOISE' }, { id })))
    if (called === 'upgraded since') await handle.upgrade()
    if (called === 'moved by upgradeAt') await handle.send({ type: 'RENEW' })
    assert.equal((await handle.getSnapshot())?.version, called === 'on the old version' ? '1' : '2')

    const { applied, reason } = await retryAll(runtime, order)
    assert.equal(applied, called === 'on the new version' ? 1 : 0)
    if (applied === 0) assert.match(reason ?? '', /an older version of 'stock' may have forgotten/)
    await assert.rejects(runtime.actor(order, 'o').output(), /sold out/)
    assert.equal((await handle.getSnapshot())?.context.taken, 1)
  })
