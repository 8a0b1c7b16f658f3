/** Client contract for local and remote runtimes: what operators do, and the HTTP API of a client. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import {
  activity,
  type Client,
  type DeadLetter,
  defineWorkflow,
  NonRetryableError,
  type Receipt,
} from '#runtime/index.ts'
import { fragileBooking } from '#test/support/fragile-booking.ts'
import { pausedPayout, payout } from '#test/support/paused-payouts.ts'
import { callsOf, payments } from '#test/support/payments.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { ended, until } from '#test/support/until.ts'
import { add, counter } from './client.contract.ts'
import type { FixtureMaker } from './client-fixtures.ts'

async function lettersOf(client: Client): Promise<DeadLetter[]> {
  const letters = []
  for await (const letter of client.deadLetters.list()) letters.push(letter)
  return letters
}

/** The fields that a receipt has beside those of every receipt. */
function newsIn({ id: _, position: __, durability: ___, duplicate: ____, ...news }: Receipt) {
  return news
}

export function clientOperationsContract(name: string, fixture: FixtureMaker): void {
  suite(`${name}: an operator`, () => {
    test('counts, reads, retries and drops dead letters, and quarantines an actor', async () => {
      await using w = await fixture([counter], { pageRowsMax: 2 })
      const { deadLetters } = w.client
      // No sender waits for the step of a delayed event, so its failure leaves a dead letter.
      for (const key of ['a', 'b', 'c'])
        await w.client.actor(counter, key).send({ type: 'BREAK', why: key }, { delayMs: 1 })
      await until(async () => (await w.client.stats()).deadLetters === 3 || undefined)
      const letters = await lettersOf(w.client)
      assert.deepEqual(letters.map(({ error }) => error.message).sort(), ['a', 'b', 'c'])
      const [first, second] = letters as [DeadLetter, DeadLetter]
      assert.deepEqual(await deadLetters.get(first.id), first)
      await deadLetters.drop(first.id, 'obsolete')
      await assert.rejects(deadLetters.drop(first.id), { code: 'NotFound' })
      await assert.rejects(deadLetters.retry(second.id), { code: 'StepFailed' })
      assert.equal(await deadLetters.get(second.id), undefined)
      await assert.rejects(deadLetters.retry(second as never), /expected an id as a string, found object/)
      assert.equal((await w.client.stats()).deadLetters, 2)

      const actor = w.client.actor(counter, 'q')
      await actor.send(add(1))
      await actor.quarantine('under review')
      await assert.rejects(actor.ask(add(1)), /under review/)
      await actor.release()
      assert.equal((await actor.ask(add(1))).snapshot.context.n, 2)
    })

    test('learns from a receipt that a command has had no effect', async () => {
      const { booking } = fragileBooking()
      await using w = await fixture([booking])
      const actor = w.client.actor(booking, 'a')
      const ignored = { handled: false }
      assert.deepEqual(newsIn(await actor.send({ type: 'KEEP' })), { handled: true })
      for (const _ of ['first', 'repeat']) {
        assert.deepEqual(newsIn(await actor.send({ type: 'CANCEL' }, { id: 'event' })), ignored)
        assert.deepEqual(newsIn(await actor.cancel('too late', { id: 'request' })), ignored)
      }
      for (const news of [{}, ignored]) assert.deepEqual(newsIn(await actor.quarantine('a test')), news)
      for (const news of [{}, ignored]) assert.deepEqual(newsIn(await actor.release()), news)
      for (const news of [{}, ignored]) assert.deepEqual(newsIn(await actor.terminate('a test')), news)
      assert.deepEqual(newsIn(await actor.cancel('after its end')), ignored)
      const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"reason":"r"}' }
      const response = await w.client.fetch(new Request('http://shop.test/actors/booking/a/cancel', init))
      assert.deepEqual([response.status, Object(await response.json()).handled], [200, false])

      const open = w.client.actor(booking, 'b')
      await open.start(undefined)
      for (const _ of ['first', 'repeat'])
        assert.deepEqual(newsIn(await open.cancel('in time', { id: 'c' })), {})
    })

    test('learns from a receipt that a suspended or failed actor only holds a command', async () => {
      const { booking } = fragileBooking()
      const doomed = defineWorkflow({
        type: 'doomed',
        types: { events: {} as { type: 'GO' } },
        *run({ receive }) {
          yield* receive('GO')
          throw new NonRetryableError('declined')
        },
      })
      await using w = await fixture([booking, doomed])
      const [suspended, failed] = [w.client.actor(booking, 'a'), w.client.actor(doomed, 'a')]
      await suspended.send({ type: 'PAY' })
      await until(async () => {
        await assert.rejects(suspended.ask({ type: 'KEEP' }), /suspended/)
        return true
      })
      await failed.send({ type: 'GO' }, { start: undefined })
      const held = { handled: true, held: true }
      for (const _ of ['first', 'repeat']) {
        assert.deepEqual(newsIn(await suspended.send({ type: 'CANCEL' }, { id: 'e' })), held)
        assert.deepEqual(newsIn(await suspended.cancel('a test', { id: 'c' })), { held: true })
        assert.deepEqual(newsIn(await failed.send({ type: 'GO' }, { id: 'e' })), held)
      }
      const init = {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: '{"type":"LEAVE"}',
      }
      const response = await w.client.fetch(new Request('http://shop.test/actors/booking/a/send', init))
      assert.equal(Object(await response.json()).held, true)
      // It dismisses the failure at once, and drops the held event.
      assert.deepEqual(Object.keys(newsIn(await failed.terminate('written off'))), ['dropped'])
    })

    test('settles a paused call once, by its handle or over HTTP', async () => {
      await using w = await fixture([payout])
      const [first, second] = [await pausedPayout(w.client, 'a'), await pausedPayout(w.client, 'b')]
      await assert.rejects(first.settle('transfer', { as: 'done', reason: 'paid' }), { code: 'NotHandled' })
      const done = { as: 'done', reason: 'paid', result: { receipt: 'r-1' } } as const
      for (const isRepeat of [false, true])
        assert.equal((await first.settle('transfer', { ...done, id: 'once' })).duplicate, isRepeat)
      await assert.rejects(first.settle('transfer', done), /has ended/)
      const body = JSON.stringify({ ...done, call: 'transfer' })
      const post = { method: 'POST', headers: { 'content-type': 'application/json' }, body }
      const response = await w.client.fetch(new Request('http://localhost/actors/payout/b/settle', post))
      assert.ok(response.ok, await response.text())
      assert.deepEqual([await first.output(), await second.output()], ['r-1', 'r-1'])
      const third = await pausedPayout(w.client, 'c')
      await third.settle('transfer', { ...done, result: { receipt: new Blob(['a scan']) } })
      assert.equal(await Object(await third.output()).text(), 'a scan')
    })

    test('pauses the runtime, also across a restart, and resumes it', async () => {
      const { payment, calls, respond } = payments()
      await using w = await fixture([payment])
      await w.client.actor(payment, 'slow').start({ name: 'slow' })
      await until(() => calls[0])
      await assert.rejects(w.client.pause({ reason: 'a move', timeoutMs: 0 }), { code: 'Timeout' })
      respond()
      await w.client.pause({ timeoutMs: TIMEOUT_MS })
      await w.client.actor(payment, 'new').start({ name: 'new' })
      await w.crash()
      assert.equal((await w.client.stats()).paused?.reason, 'a move')
      assert.deepEqual(calls, ['charge slow 1'])
      await w.client.resume()
      for (const key of ['slow', 'new']) await w.client.actor(payment, key).output()
      assert.deepEqual(calls.sort(), callsOf('slow', 'new'))
      assert.equal((await w.client.stats()).paused, undefined)
    })

    test('fails an attempt by its token, retries it early and completes the next one', async () => {
      const attempts: { token: string; lastHeartbeat: unknown }[] = []
      const sign = activity<Blob, void>(
        async ({ token, lastHeartbeat, elsewhere }) => {
          attempts.push({ token, lastHeartbeat })
          return elsewhere()
        },
        { retry: { initialMs: 3_600_000, maxMs: 3_600_000 } },
      )
      const contract = defineWorkflow({
        type: 'contract',
        version: '1',
        actors: { sign },
        *run({ sign }) {
          return yield* sign()
        },
      })
      await using w = await fixture([contract])
      const handle = w.client.actor(contract, 'c')
      const handedOff = async (count: number) => {
        await until(async () => (await handle.pending())[0]?.state === 'elsewhere' || undefined)
        return w.client.attempt(attempts[count - 1]!.token)
      }
      await handle.start(undefined)
      const first = await handedOff(1)
      await first.heartbeat({ page: 7 })
      await first.fail(new RangeError('no ink'))
      const [{ lastError } = {}] = await handle.pending()
      assert.deepEqual([lastError?.name, lastError?.message], ['RangeError', 'no ink'])
      assert.equal(await handle.retry(), 1)
      const second = await handedOff(2)
      assert.deepEqual(attempts[1]!.lastHeartbeat, { page: 7 })
      await assert.rejects(first.heartbeat(), { code: 'NotFound' })
      await assert.rejects(
        second.complete(() => {}),
        { code: 'InvalidEvent' },
      )
      await second.complete(new Blob(['signed']))
      assert.equal((await second.complete(new Blob(['signed']))).duplicate, true)
      assert.equal(await (await handle.output()).text(), 'signed')
      assert.throws(() => w.client.attempt('no token'), { code: 'InvalidEvent' })
    })

    test('after an erasure a subscription follows the next actor of the key, and `changes` fails', async () => {
      await using w = await fixture([counter])
      for (const key of ['running', 'ended']) {
        const c = w.client.actor(counter, key)
        for (const n of [1, 2, 3]) await c.send(add(n))
        if (key === 'ended') await c.terminate('closed')
        const seqs: number[] = []
        const { unsubscribe } = c.subscribe(({ seq }) => seqs.push(seq))
        let read = 0
        const failed = assert.rejects(
          async () => {
            for await (const { seq } of c.changes({ afterSeq: 0 })) read = seq
          },
          { code: 'NotFound' },
        )
        await until(() => read >= (key === 'ended' ? 5 : 4) || undefined)
        await c.erase()
        await c.send(add(1))
        await until(() => seqs.at(-1) === 2 || undefined)
        assert.deepEqual(seqs.slice(-2), [1, 2])
        await ended(failed)
        unsubscribe()
      }
    })

    test('after an erasure `events` fails instead of skipping those of the next actor', async () => {
      await using w = await fixture([counter])
      const c = w.client.actor(counter, 'replaced')
      for (const n of [1, 2, 3]) await c.send(add(n))
      let read = 0
      const failed = assert.rejects(
        async () => {
          for await (const _ of c.events({ after: '0' })) read++
        },
        { code: 'NotFound' },
      )
      await until(() => read === 3 || undefined)
      await c.erase()
      await c.send(add(1))
      await ended(failed)
    })

    test('ends a wait over HTTP with NotFound if its actor is erased, but not if it is terminated', async () => {
      await using w = await fixture([counter])
      const statusAfter = async (key: string, end: () => Promise<unknown>) => {
        const init = {
          method: 'POST',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify(add(1)),
        }
        const waiting = w.client.fetch(
          new Request(`http://shop.test/actors/counter/${key}/ask?until=done`, init),
        )
        await w.client.actor(counter, key).waitFor(({ context }) => context.n === 1)
        await end()
        return (await waiting).status
      }
      assert.equal(await statusAfter('a', () => w.client.actor(counter, 'a').erase()), 404)
      assert.equal(await statusAfter('b', () => w.client.actor(counter, 'b').terminate('by hand')), 200)
    })

    test('serves web requests, with waits and streams', async () => {
      await using w = await fixture([counter])
      const url = 'http://shop.test/api/actors/counter/c'
      const post = async (path: string, event: object) => {
        const init = { method: 'POST', headers: { 'content-type': 'application/json' } }
        return JSON.parse(
          await (
            await w.client.fetch(new Request(url + path, { ...init, body: JSON.stringify(event) }))
          ).text(),
        )
      }
      const waiting = post('/ask?until=done', add(2))
      await w.client.actor(counter, 'c').waitFor(({ context }) => context.n === 2)
      assert.equal((await post('/send', { type: 'STOP' })).handled, true)
      assert.equal((await waiting).snapshot.output, 2)
      const stream = await w.client.fetch(new Request(`${url}/events?after=0`))
      let text = ''
      for await (const chunk of stream.body!.pipeThrough(new TextDecoderStream())) {
        text += chunk
        if (text.includes('data:')) break
      }
      assert.match(text, /id: \d\.1@\d+\ndata: {"type":"ADDED","n":2}/)
    })
  })
}
