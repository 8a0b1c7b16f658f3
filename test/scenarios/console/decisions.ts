/**
 * A dialog acts only on what it has shown, while calls keep pausing and colleagues work beside its operator. The console
 * is mounted with `authorize` and hides the field `card`, in a runtime or a cluster of its own.
 */
import assert from 'node:assert/strict'
import type { IncomingMessage } from 'node:http'
import type { TestContext } from 'node:test'
import { assign, setup } from 'xstate'
import {
  type ActivityArguments,
  activity,
  defineMachine,
  defineStore,
  defineWorkflow,
} from '#runtime/index.ts'
import { type Fixture, serve } from '#test/support/console/fixture.ts'
import { Tab } from '#test/support/console/tab.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { memberLimits, NEVER_MS } from '#test/support/timeouts.ts'
import { until, untilEqual } from '#test/support/until.ts'

function actorsOf() {
  const gateway = { keys: new Map<string, Set<string>>(), isUp: false }
  const call = async ({ actor, idempotencyKey }: ActivityArguments<undefined>) => {
    gateway.keys.getOrInsert(actor.key, new Set()).add(idempotencyKey)
    if (!gateway.isUp) throw new Error('the gateway timed out')
  }
  const machine = setup({
    actors: { charge: activity(call, { retry: { initialMs: 300, maxMs: 300, pauseAfterMs: 250 } }) },
  }).createMachine({
    id: 'pay',
    initial: 'charging',
    states: {
      charging: {
        invoke: { src: 'charge', onDone: 'paid', onError: 'declined' },
        on: { CANCEL: 'declined' },
      },
      paid: { type: 'final' },
      declined: { type: 'final' },
    },
  })
  const calling = (type: string, retry: object) =>
    defineWorkflow({
      type,
      actors: { book: activity(call, { retry }) },
      *run({ book }) {
        yield* book(undefined)
      },
    })
  const customer = setup({
    types: {
      input: {} as { name: string },
      events: {} as { type: 'CARD'; card: string } | { type: 'VISIT' },
    },
  }).createMachine({
    context: ({ input }) => ({ name: input.name, card: '4242', visits: 0 }),
    on: {
      CARD: { actions: assign({ card: ({ event }) => event.card }) },
      VISIT: { actions: assign({ visits: ({ context }) => context.visits + 1 }) },
    },
  })
  return {
    gateway,
    pay: defineMachine({ machine }),
    parcel: calling('parcel', { initialMs: NEVER_MS, maxMs: NEVER_MS }),
    label: calling('label', { attempts: 1 }),
    customer: defineMachine({ type: 'customer', machine: customer }),
    till: defineStore({
      type: 'till',
      store: {
        context: { sales: 0 },
        on: { SALE: ({ sales }: { sales: number }) => ({ sales: sales + 1 }) },
      },
    }),
  }
}

async function startShop(t: TestContext, { browser, isCluster }: Fixture) {
  const { gateway, ...actors } = actorsOf()
  const { path, remove } = temporaryDirectory()
  const runtime = await startRuntime({
    actors: Object.values(actors),
    path,
    cluster: isCluster ? { servers: (await serverFor(t)).url, shards: 3 } : undefined,
    limits: { ...memberLimits, leaveMsMax: 100 },
    logger: listeningLogger(),
    redact: ['card'],
    authorize: ({ headers }: IncomingMessage, { role }) =>
      headers['x-user'] === 'clerk' ? role !== 'operate' && 'clerk' : 'ann',
  })
  const origin = await serve(t, runtime.console)
  const context = await browser.newContext({ reducedMotion: 'reduce' })
  return {
    ...{ ...actors, gateway, runtime, origin, browser, isCluster },
    open: (test: TestContext, link: string) => Tab.open(test, context, `${origin}/admin#/${link}`),
    async paused(key: string) {
      const order = runtime.actor(actors.pay, key)
      await order.start(undefined)
      await until(async () => (await order.pending()).find(({ state }) => state === 'paused'))
      return order
    },
    async [Symbol.asyncDispose]() {
      await context.close()
      await runtime.stop().finally(remove)
    },
  }
}

type Shop = Awaited<ReturnType<typeof startShop>>

async function choose(tab: Tab, outcome: RegExp): Promise<void> {
  await tab.page.getByRole('radio', { name: outcome }).check()
  await tab.fill('Reason', 'checked at the gateway')
}

async function settleAll(t: TestContext, { paused, open }: Shop): Promise<void> {
  const seen = await Promise.all(['a-1', 'a-2', 'a-3'].map(paused))
  const tab = await open(t, 'problems?kind=paused')
  await tab.click('Settle all')
  await tab.shows('Settle 3 calls?')
  const later = await paused('a-0')
  await choose(tab, /^Done/)
  await tab.check('settle-all')
  await tab.click('Settle all')
  await tab.shows('3 calls settled.')
  for (const order of seen) await order.waitFor('paid')
  assert.equal((await later.getSnapshot())?.value, 'charging')
  await later.erase()
}

async function twoNewKeys(t: TestContext, { paused, open, gateway }: Shop): Promise<void> {
  const order = await paused('b-1')
  const [first, second] = [await open(t, 'actors/pay/b-1'), await open(t, 'problems?kind=paused')]
  for (const tab of [first, second]) {
    await tab.click('Settle')
    await tab.shows('Settle charge of pay/b-1?')
    await choose(tab, /^Repeat with a new key/)
  }
  await first.click('Settle')
  await first.shows('The call is settled.')
  await until(async () => (await order.pending()).find(call => call.state === 'paused'))
  await second.click('Settle')
  await second.shows('the call has changed since you read it')
  await second.check('settle-refused')
  assert.ok(gateway.keys.get('b-1')!.size <= 2)
  await order.erase()
}

async function otherOutcome(t: TestContext, { paused, open }: Shop): Promise<void> {
  const order = await paused('c-1')
  const tab = await open(t, 'actors/pay/c-1')
  await tab.click('Settle')
  await choose(tab, /^Done/)
  await tab.loseResponse(/\/settle\?/)
  await tab.click('Settle')
  await tab.shows('Check that it is running')
  await choose(tab, /^Failed/)
  await tab.click('Settle')
  await tab.shows('Your earlier request had arrived, and was applied.')
  await order.waitFor('paid')
}

async function settleInFind(t: TestContext, { paused, open }: Shop): Promise<void> {
  const [found, other] = await Promise.all(['d-1', 'e-1'].map(paused))
  const tab = await open(t, 'problems?kind=paused')
  await tab.click('Open in Find')
  await tab.shows('pay/e-1')
  await tab.fill('Key or attributes', 'd-')
  await tab.page.keyboard.press('Enter')
  await tab.page.getByRole('link', { name: 'pay/e-1' }).waitFor({ state: 'detached' })
  await tab.click('Settle all')
  await choose(tab, /^Failed/)
  await tab.click('Settle all')
  await tab.shows('1 call settled.')
  await found!.waitFor('declined')
  assert.equal((await other!.getSnapshot())?.value, 'charging')
  await other!.erase()
}

async function closeInDoubt(t: TestContext, { paused, open, runtime }: Shop): Promise<void> {
  const cancel = async (key: string) => (await paused(key)).send({ type: 'CANCEL' })
  await Promise.all(['f-1', 'f-10', 'f-2'].map(cancel))
  const tab = await open(t, 'actors/pay/f-1')
  await tab.shows('charge is in doubt')
  assert.equal(await tab.page.getByRole('button', { name: 'Review' }).count(), 1)
  await tab.check('actor-in-doubt')
  await tab.click('Review')
  await tab.fill('Reason', 'the gateway has none')
  await tab.click('Close call')
  await tab.page.getByText('is in doubt').waitFor({ state: 'detached' })

  const list = await open(t, 'problems?kind=inDoubt')
  await list.click('Close all')
  await list.shows('Close 2 calls in doubt?')
  await cancel('f-0')
  await list.fill('Reason', 'the gateway has none')
  await list.check('close-all')
  await list.click('Close all')
  await list.shows('2 calls closed.')
  assert.deepEqual(
    (await runtime.problems()).map(({ example }) => example.address),
    ['pay/f-0'],
  )
}

async function erasedActor(t: TestContext, { runtime, customer, open }: Shop): Promise<void> {
  const handle = runtime.actor(customer, 'g')
  await handle.start({ name: 'Ann Erased' })
  await handle.send({ type: 'VISIT' })
  const tab = await open(t, 'actors/customer/g?seq=1')
  const stateThen = tab.page.locator('.entry-section', { hasText: 'State after it' })
  await stateThen.getByText('Ann Erased').waitFor()
  // The page does not see the moment in which the key has no actor.
  const isBack = Promise.withResolvers<void>()
  await tab.page.route(/\/actors\/customer\/g/, route => isBack.promise.then(() => route.fallback()))
  await handle.erase()
  await handle.start({ name: 'Bob New' })
  await handle.send({ type: 'VISIT' })
  isBack.resolve()
  await stateThen.getByText('Bob New').waitFor()
  assert.doesNotMatch((await tab.page.locator('body').textContent())!, /Ann Erased/)
}

async function hiddenChange(t: TestContext, { runtime, customer, open }: Shop): Promise<void> {
  await runtime.actor(customer, 'h').start({ name: 'Hal' })
  await runtime.actor(customer, 'h').send({ type: 'CARD', card: '5555' })
  const tab = await open(t, 'actors/customer/h?seq=2')
  await tab.shows('A hidden field may have changed.')
  assert.doesNotMatch((await tab.page.locator('body').textContent())!, /stayed as it was|5555/)
}

async function changedActor(t: TestContext, { runtime, customer, open }: Shop): Promise<void> {
  const handle = runtime.actor(customer, 'i')
  await handle.start({ name: 'Ida' })
  await handle.send({ type: 'VISIT' })
  const tab = await open(t, 'actors/customer/i?seq=1')
  const buttons = { 'Reset to here': 'Reset', Erase: 'Erase', VISIT: 'Send', Terminate: 'Terminate' }
  for (const [button, action] of Object.entries(buttons)) {
    tab.clicks = 0
    await tab.click(button)
    const { seq } = await handle
      .ask({ type: 'VISIT' })
      .then(() => handle.getSnapshot())
      .then(Object)
    if (action !== 'Send') await tab.fill('Reason', 'a duplicate')
    await tab.click(action)
    await tab.shows('customer/i has changed since you read it')
    assert.equal(Object(await handle.getSnapshot()).seq, seq)
    if (action !== 'Terminate') await tab.page.keyboard.press('Escape')
  }
  await tab.check('actor-changed')
  await tab.click(tab.page.getByLabel('Go ahead, whatever its state is now'))
  await tab.click('Terminate')
  await tab.shows('The actor is terminated.')
}

async function retryIsNamed(t: TestContext, { runtime, label, gateway, open }: Shop): Promise<void> {
  const handle = runtime.actor(label, 'eu/j')
  await handle.start(undefined, { until: 'done' })
  gateway.isUp = true
  t.after(() => Object.assign(gateway, { isUp: false }))
  const tab = await open(t, 'actors/label/eu%2Fj')
  await tab.click('Retry')
  await tab.fill('Reason', 'the printer is back')
  await tab.click('Retry')
  await tab.page.getByRole('option', { name: /Operation retry/ }).waitFor()
  const cells = async () => (await tab.page.getByRole('cell').allTextContents()).slice(1).join()
  const record = 'annconsole,retryfrom entry 1,label/eu/j,the printer is back'
  await tab.click('Audit log')
  await untilEqual(cells, record)
  for (const [text, expected] of [
    ['label/none', ''],
    ['label/eu/j', record],
  ]) {
    await tab.fill('Actor or type', text!)
    await tab.click('Filter')
    await untilEqual(cells, expected!)
  }
}

async function retryRows(t: TestContext, { runtime, parcel, open }: Shop): Promise<void> {
  const attemptOf = async (key: string) => (await runtime.actor(parcel, key).pending())[0]?.attempt
  const failing = async (key: string) => {
    await runtime.actor(parcel, key).start(undefined)
    await untilEqual(() => attemptOf(key), 2)
  }
  await Promise.all(['k-1', 'k-2'].map(failing))
  const tab = await open(t, 'problems?kind=retrying')
  const slow = Promise.withResolvers<void>()
  await tab.page.route(/k-1\/retry/, route => slow.promise.then(() => route.fallback()))
  for (const key of ['k-1', 'k-2'])
    await tab.click(tab.page.getByRole('row', { name: key }).getByRole('button'))
  await untilEqual(() => attemptOf('k-2'), 3)
  slow.resolve()
  await untilEqual(() => attemptOf('k-1'), 3)

  await tab.click('Retry all')
  await tab.shows('Retry 2 actors?')
  await failing('k-0')
  await runtime.actor(parcel, 'k-1').quarantine('by a colleague')
  await runtime.actor(parcel, 'k-1').release()
  await tab.check('retry-all')
  await tab.click('Retry')
  await tab.shows('Finished: 1 applied, 1 skipped')
  await untilEqual(() => attemptOf('k-2'), 4)
  assert.deepEqual([await attemptOf('k-0'), await attemptOf('k-1')], [2, 3])
}

async function clerksBatch(t: TestContext, { runtime, till, origin, browser }: Shop): Promise<void> {
  const keys = ['t-0', 't-1', 't-2', 't-3']
  for (const key of keys.slice(1)) await runtime.actor(till, key).start(undefined)
  const context = await browser.newContext({ extraHTTPHeaders: { 'x-user': 'clerk' } })
  const tab = await Tab.open(t, context, `${origin}/admin#/find?type=till`)
  t.after(() => context.close())
  await tab.shows('till/t-3')
  await tab.click('Run a batch')
  await tab.shows('3 active actors')
  await tab.page.locator('dialog button:disabled', { hasText: 'Terminate' }).waitFor()
  await runtime.actor(till, 't-0').start(undefined)
  await runtime.actor(till, 't-1').send({ type: 'SALE' })
  await tab.check('clerk-batch')
  await tab.click('Send to 3')
  await tab.shows('Finished: 2 applied, 1 skipped')
  const states = await Promise.all(keys.map(key => runtime.actor(till, key).getSnapshot()))
  assert.deepEqual(
    states.map(state => state?.context.sales),
    [0, 1, 1, 1],
  )
}

async function reopenedSelection(t: TestContext, { runtime, till, open }: Shop): Promise<void> {
  const tills = ['u-1', 'u-2', 'u-3'].map(key => runtime.actor(till, key))
  for (const one of tills) await one.start(undefined)
  const tab = await open(t, 'find?type=till&q=u-')
  await tab.shows('till/u-3')
  await tab.click(tab.page.getByLabel('Select all on this page'))
  await tab.click('Send event')
  await tab.shows('Send event: 3 actors')
  await tills[0]!.send({ type: 'SALE' })
  await tab.click('Send to 3')
  await tab.shows('2 of 3 actors confirmed')
  await tab.page.keyboard.press('Escape')
  await tab.shows('1 selected')
  await tab.click('Send event')
  await tab.shows('Send event: 1 actor')
  assert.deepEqual(await tab.page.locator('.targets bdi').allTextContents(), ['till/u-1'])
}

async function pausedSchedule(t: TestContext, { runtime, label, open }: Shop): Promise<void> {
  const schedule = await runtime.schedule('nightly', {
    cron: '0 0 9 1 3 * 2099',
    input: {},
    start: label,
    missed: 'last',
  })
  await schedule.pause('a migration')
  const tab = await open(t, 'actors/perdure:schedule/nightly')
  await tab.shows('Skipped while running')
  await tab.click('Resume')
  await schedule.pause('an incident')
  await tab.click('Resume')
  await tab.shows('has changed since you read it')
  assert.equal(await schedule.next(), undefined)
}

async function phoneBadge(t: TestContext, { open }: Shop): Promise<void> {
  const tab = await open(t, 'problems')
  await tab.page.setViewportSize({ width: 360, height: 740 })
  const badge = tab.page.locator('nav .badge')
  await badge.evaluate(element => Object.assign(element, { textContent: '120K' }))
  const [own, next] = [await badge.boundingBox(), await tab.page.locator('nav a').nth(1).boundingBox()]
  assert.ok(own!.x >= 0 && own!.x + own!.width <= next!.x)
}

export async function decisionTasks(t: TestContext, fixture: Fixture): Promise<void> {
  await using shop = await startShop(t, fixture)
  const everywhere = {
    "'Settle all' leaves a call that pauses while its dialog is open": settleAll,
    "of two operators who give a call a new key, the second is refused, and both see the call's name":
      twoNewKeys,
    "a call in doubt is on its actor's page, and 'Close all' leaves a later one": closeInDoubt,
    'no dialog acts on an actor that has changed, unless its operator insists': changedActor,
    "two rows are retried at once, and 'Retry all' leaves new and changed actors": retryRows,
    "the role 'act' runs a batch of events, which leaves new and changed actors": clerksBatch,
  }
  const embedded = {
    'after a lost response, another outcome is told that the first was applied': otherOutcome,
    'paused calls are settled in Find, as far as the search finds them': settleInFind,
    'after a refusal, only the actors that were left stay selected': reopenedSelection,
    'an open entry shows nothing of an erased actor once its key is started again': erasedActor,
    'a change of a redacted field is not denied': hiddenChange,
    "a retry is named so, and the audit's filter finds a key with a slash": retryIsNamed,
    "a schedule says which ticks it counts, and 'Resume' does not end a newer pause": pausedSchedule,
    'on a phone, the badge of Problems stays within its tab': phoneBadge,
  }
  for (const [name, task] of Object.entries({ ...everywhere, ...(!fixture.isCluster && embedded) }))
    await t.test(name, test => task(test, shop))
}
