/** The contract of workflows, for every kind of runtime and client. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { activity, calls as callsTo, defineWorkflow, starts } from '#runtime/index.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'
import type { FixtureMaker } from './client-fixtures.ts'

const patience = { timeoutMs: TIMEOUT_MS }
const WAIT_MS = 20

/** Recorded calls of activities, each with the key of its workflow. */
type Calls = [what: string, key: string][]

function definitions(calls: Calls) {
  const quote = activity(async ({ input }: { input: string }) => ({ place: input, price: input.length }))
  const pay = activity(
    async ({ input, signal }: { input: { key: string; price: number }; signal: AbortSignal }) => {
      calls.push(['pay', input.key])
      if (input.price < 0) throw Object.assign(new Error('no money'), { name: 'Refused' })
      if (input.price === 0) await new Promise(resolve => signal.addEventListener('abort', resolve))
      return { receipt: `${input.key} paid ${input.price}` }
    },
    { retry: { nonRetryable: ['Refused'] } },
  )
  const refund = activity(async ({ input }: { input: string }) => void calls.push(['refund', input]))

  const deal = defineWorkflow({
    type: 'deal',
    version: '1',
    actors: { quote, pay, refund },
    types: {
      events: {} as { type: 'YES'; by: string } | { type: 'NO' } | { type: 'CANCEL'; reason: string },
      context: {} as { step: 'quoting' | 'asking' | 'paying'; best?: number },
    },
    context: { step: 'quoting' },
    *run(
      { quote, pay, refund, all, race, receive, sleep, context, key },
      { places, parts }: { places: string[]; parts: number[] },
    ) {
      const quotes = yield* all(places.map(place => quote(place)))
      context.best = Math.min(...quotes.map(one => one.price))
      context.step = 'asking'
      const answer = yield* receive(['YES', 'NO'], { timeoutMs: 86_400_000 })
      if (answer?.type !== 'YES') return { status: 'refused' as const }
      context.step = 'paying'
      const receipts: string[] = []
      try {
        for (const price of parts) {
          const end = yield* race({ paid: pay({ key, price }), cancelled: receive('CANCEL') })
          if (end.first === 'cancelled') {
            yield* refund(key)
            return { status: 'cancelled' as const, why: end.value.reason }
          }
          receipts.push(end.value.receipt)
          yield* sleep(WAIT_MS)
        }
        return { status: 'done' as const, receipts, by: answer.by }
      } catch (error) {
        for (const _ of receipts) yield* refund(key)
        return { status: 'undone' as const, why: String(error) }
      }
    },
  })

  const buyer = defineWorkflow({
    type: 'buyer',
    version: '1',
    actors: { deal: starts(deal) },
    types: { events: {} as { type: 'STOP' } },
    *run({ deal, race, receive, key }, places: string[]) {
      const input = { places, parts: [1] }
      const end = yield* race({ deal: deal({ key: `${key}-1`, input }), stopped: receive('STOP') })
      return end.first
    },
  })
  return { deal, buyer }
}

export function workflowContract(name: string, makeFixture: FixtureMaker): void {
  suite(`workflows: ${name}`, () => {
    test('a workflow receives an event, pays in parts and returns its output', async () => {
      const { deal } = definitions([])
      await using fixture = await makeFixture([deal])
      const actor = fixture.client.actor(deal, 'd')
      await actor.start({ places: ['Ulm', 'Bonn'], parts: [1, 2] })
      const asking = await actor.waitFor('#YES', patience)
      assert.deepEqual(asking.context, { step: 'asking', best: 3 })
      await fixture.crash()
      const output = actor.output()
      await actor.send({ type: 'YES', by: 'ann' })
      assert.deepEqual(await output, { status: 'done', receipts: ['d paid 1', 'd paid 2'], by: 'ann' })
    })

    test('a workflow compensates when it fails or is cancelled during a payment', async () => {
      const calls: Calls = []
      const { deal } = definitions(calls)
      await using fixture = await makeFixture([deal])
      const [failing, cancelled] = ['f', 'c'].map(key => fixture.client.actor(deal, key))
      await failing!.start({ places: ['Ulm'], parts: [1, -1] })
      await cancelled!.start({ places: ['Ulm'], parts: [0] })
      for (const actor of [failing!, cancelled!]) await actor.send({ type: 'YES', by: 'ann' })
      assert.deepEqual(await failing!.output(patience), { status: 'undone', why: 'Refused: no money' })
      await cancelled!.waitFor('pay', patience)
      const event = { type: 'CANCEL', reason: 'changed my mind' } as const
      const { snapshot } = await cancelled!.ask(event, { until: 'done', ...patience })
      assert.deepEqual(snapshot.output, { status: 'cancelled', why: 'changed my mind' })
      assert.deepEqual(
        calls.filter(([what]) => what === 'refund').map(([, key]) => key),
        ['f', 'c'],
      )
    })

    test('a workflow starts linked workflows by key, and stops those it abandons', async () => {
      const { deal, buyer } = definitions([])
      await using fixture = await makeFixture([deal, buyer])
      const keys = ['a', 'b', 'c', 'd', 'e', 'f']
      const buyers = keys.map(key => fixture.client.actor(buyer, key))
      const deals = keys.map(key => fixture.client.actor(deal, `${key}-1`))
      await Promise.all(buyers.map(one => one.start(['Ulm'])))
      await Promise.all(deals.map(one => one.waitFor('#YES', patience)))
      await fixture.crash()
      await buyers[0]!.send({ type: 'STOP' })
      await Promise.all(deals.slice(1).map(one => one.send({ type: 'YES', by: 'ann' })))
      const ends = await Promise.all(buyers.map(one => one.output(patience)))
      assert.deepEqual(ends, ['stopped', 'deal', 'deal', 'deal', 'deal', 'deal'])
      // On another shard the stop arrives after the buyer's end is committed.
      await until(async () => (await deals[0]!.getSnapshot())?.status !== 'active' || undefined)
      assert.equal((await deals[0]!.getSnapshot())?.status, 'stopped')
    })

    test('a call gets its reply across a crash and continueAsNew, and fails when the workflow is cancelled', async () => {
      const cart = defineWorkflow({
        type: 'cart',
        version: '1',
        types: { events: {} as { type: 'ADD'; at: Date } | { type: 'GO' } | { type: 'IGNORED' } },
        context: { last: new Date(0) },
        accepts: { ADD: ({ at }, { last }) => at > last || 'it is too old' },
        selectors: { isAfter: ({ context }, _now, at: Date) => context.last.getTime() > at.getTime() },
        *run({ receive, reply, continueAsNew, context }, items: Date[]) {
          context.last = items.at(-1) ?? context.last
          const event = yield* receive('ADD')
          yield* receive('GO')
          reply(event, [...items, event.at])
          yield* continueAsNew([...items, event.at])
        },
      })
      await using fixture = await makeFixture([cart])
      const handle = fixture.client.actor(cart, 'c')
      const add = (ms: number) =>
        handle.call({ type: 'ADD', at: new Date(ms) }, { id: `add ${ms}`, start: [], ...patience })
      const interrupted = Promise.allSettled([add(1)])
      await handle.waitFor('#GO', patience)
      await fixture.crash()
      const replies = Promise.all([add(1), add(2)])
      for (const _ of [1, 2]) await handle.send({ type: 'GO' })
      assert.deepEqual(await replies, [[new Date(1)], [new Date(1), new Date(2)]])
      assert.deepEqual(await add(1), [new Date(1)])
      await interrupted
      await assert.rejects(add(-1), { code: 'NotHandled', message: /does not accept 'ADD': it is too old/ })
      assert.equal(await handle.select('isAfter', new Date(1)), true)
      const ignored = assert.rejects(handle.call({ type: 'IGNORED' }, patience), {
        message: /has ended without replying.*cancelled: a test/,
      })
      await handle.cancel('a test')
      await ignored
      await assert.rejects(handle.output(), { code: 'StepFailed', message: /cancelled: a test/ })
      assert.deepEqual(await add(2), [new Date(1), new Date(2)])
    })

    test('workflows call another one across a crash, and each gets its own reply or rejection', async () => {
      const counter = defineWorkflow({
        type: 'counter',
        version: '1',
        types: { events: {} as { type: 'ADD'; by: number } | { type: 'GO' } },
        context: { sum: 0 },
        create: () => undefined,
        *run({ receive, reply, reject, context }) {
          yield* receive('GO')
          for (;;) {
            const event = yield* receive('ADD')
            context.sum += event.by
            if (event.by % 2 === 0) reply(event, -event.by)
            else reject(event, new RangeError(`${event.by} is odd`))
          }
        },
      })
      const adder = defineWorkflow({
        type: 'adder',
        version: '1',
        actors: { add: callsTo(counter) },
        *run({ add }, by: number) {
          try {
            return yield* add({ key: 'c', event: { type: 'ADD', by } })
          } catch (error) {
            return ((error as Error).cause as Error).message
          }
        },
      })
      await using fixture = await makeFixture([counter, adder])
      const adders = [1, 2, 3, 4].map(by => fixture.client.actor(adder, `a-${by}`))
      await Promise.all(adders.map((handle, index) => handle.start(index + 1)))
      await fixture.crash()
      await fixture.client.actor(counter, 'c').send({ type: 'GO' })
      const outputs = await Promise.all(adders.map(handle => handle.output(patience)))
      assert.deepEqual(outputs, ['1 is odd', -2, '3 is odd', -4])
      assert.equal((await fixture.client.actor(counter, 'c').getSnapshot())?.context.sum, 10)
    })

    test('an actor that is started without waiting outlives its starter', async () => {
      const { deal } = definitions([])
      const broker = defineWorkflow({
        type: 'broker',
        version: '1',
        actors: { deal: starts(deal, { wait: false }) },
        *run({ deal, allSettled }, keys: string[]) {
          const ends = yield* allSettled(
            keys.map(key => deal({ key, input: { places: ['Ulm'], parts: [] } })),
          )
          return ends.map(end => (end.status === 'rejected' ? end.reason.code : 'started'))
        },
      })
      await using fixture = await makeFixture([deal, broker])
      const handle = fixture.client.actor(broker, 'b')
      await handle.start(['a', 'b', 'c', 'a'])
      assert.deepEqual(await handle.output(patience), ['started', 'started', 'started', 'AlreadyExists'])
      for (const key of 'abc') {
        const { snapshot } = await fixture.client
          .actor(deal, key)
          .ask({ type: 'NO' }, { until: 'done', ...patience })
        assert.equal(snapshot.status, 'done')
      }
    })
  })
}
