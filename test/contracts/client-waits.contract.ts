/** Client contract: the verbs that wait after their command, as a client serves them over HTTP, and operations that return a state. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type Client, defineWorkflow, type PerdureError } from '#runtime/index.ts'
import { add, counter } from './client.contract.ts'
import type { FixtureMaker } from './client-fixtures.ts'

/** Keeps calls until it gets `ANSWER`, and then replies to each with its number, or rejects it if that is negative. */
const desk = defineWorkflow({
  type: 'desk',
  version: '1',
  types: { events: {} as { type: 'WAIT'; n: number } | { type: 'ANSWER' } | { type: 'CLOSE' } },
  context: { waiting: 0 },
  create: () => undefined,
  *run({ receive, reply, reject, context }) {
    const calls = []
    for (;;) {
      const event = yield* receive(['WAIT', 'ANSWER', 'CLOSE'])
      if (event.type === 'CLOSE') return
      if (event.type === 'WAIT') context.waiting = calls.push(event)
      else
        for (const call of calls.splice(0))
          if (call.n >= 0) reply(call, call.n)
          else reject(call, Object.assign(new RangeError(`${call.n} is negative`), { code: 'Negative' }))
    }
  },
})

async function post(client: Client, path: string, event: object) {
  const init = {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(event),
  }
  const response = await client.fetch(new Request(`http://shop.test/actors/${path}`, init))
  return { status: response.status, ...JSON.parse(await response.text()) }
}

export function clientWaitsContract(name: string, open: FixtureMaker): void {
  suite(`${name}: a request over HTTP`, () => requestsContract(open))

  test(`${name}: a call that the workflow rejects fails with its error, also when it is repeated and over HTTP`, async () => {
    await using fixture = await open([desk])
    const { client } = fixture
    const d = client.actor(desk, 'd')
    const error = { name: 'RangeError', message: '-1 is negative', code: 'Negative' }
    const isRejected = ({ code, details, cause }: PerdureError) => {
      assert.deepEqual([code, details?.rejected, details?.commandId], ['NotHandled', true, 'bad'])
      const { name, message, code: causeCode } = cause as typeof error
      assert.deepEqual({ name, message, code: causeCode }, error)
      return true
    }
    const call = () => d.call({ type: 'WAIT', n: -1 }, { id: 'bad' })
    const calls = [assert.rejects(call(), isRejected), d.call({ type: 'WAIT', n: 1 })]
    const overHttp = post(client, 'desk/d/call', { type: 'WAIT', n: -1 })
    await d.waitFor(({ context }) => context.waiting === 3)
    await d.send({ type: 'ANSWER' })
    assert.deepEqual(await Promise.all(calls), [undefined, 1])
    const response = await overHttp
    assert.deepEqual(
      [response.status, response.error.details.rejected, response.error.cause],
      [409, true, { ...error, errorClasses: ['RangeError'] }],
    )
    await d.send({ type: 'CLOSE' })
    await assert.rejects(call(), isRejected)
  })

  test(`${name}: a repeated ask with holdIfFailed gets its first state`, async () => {
    await using fixture = await open([counter])
    const ask = () => post(fixture.client, 'counter/c/ask?holdIfFailed=true&commandId=first', add(3))
    await ask()
    await fixture.client.actor(counter, 'c').send(add(4))
    const { duplicate, snapshot } = await ask()
    assert.deepEqual([duplicate, snapshot.context.n], [true, 3])
  })

  test(`${name}: a reset and a fork return their states, with the methods of a snapshot`, async () => {
    await using fixture = await open([counter])
    const c = fixture.client.actor(counter, 'c')
    await c.send(add(3))
    const reset = await c.reset({ toSeq: (await c.ask(add(4))).snapshot.seq - 1, reason: 'one too many' })
    assert.deepEqual([reset.snapshot.context.n, reset.snapshot.matches('counting')], [3, true])
    await c.send(add(8))
    const forked = await c.fork('copy', { id: 'fork' })
    assert.deepEqual([forked.id, forked.duplicate, forked.snapshot.context.n], ['fork', false, 11])
  })
}

function requestsContract(open: FixtureMaker): void {
  test('gets the reply to its call, beside many others and those of handles', async () => {
    await using fixture = await open([desk])
    const { client } = fixture
    const handle = client.actor(desk, 'd')
    const numbers = Array.from({ length: 10 }, (_, n) => n)
    const call = async (n: number) =>
      (await post(client, `desk/d/call?commandId=c${n}`, { type: 'WAIT', n })).reply
    const replies = numbers.map(n => (n % 2 === 0 ? call(n) : handle.call({ type: 'WAIT', n })))
    await handle.waitFor(({ context }) => context.waiting === numbers.length)
    await handle.send({ type: 'ANSWER' })
    assert.deepEqual(await Promise.all(replies), numbers)
    assert.equal(await call(4), 4, 'a repetition gets the same reply')
    const unanswered = post(client, 'desk/d/call', { type: 'WAIT', n: 0 })
    await handle.waitFor(({ context }) => context.waiting === 1)
    await handle.send({ type: 'CLOSE' })
    assert.match((await unanswered).error.message, /has ended without replying/)
  })

  test('finds the awaited state in the history when it is repeated, and fails when that cannot come', async () => {
    await using fixture = await open([counter])
    const { client } = fixture
    const timedOut = await post(client, 'counter/c/ask?until=done&timeoutMs=1&commandId=a', add(2))
    assert.deepEqual([timedOut.status, timedOut.error.details.commandId], [504, 'a'])
    await client.actor(counter, 'c').ask(add(2), { id: 'a' })
    await client.actor(counter, 'c').send({ type: 'STOP' })
    const { duplicate, snapshot } = await post(client, 'counter/c/ask?until=done&commandId=a', add(2))
    assert.deepEqual([duplicate, snapshot.status, snapshot.output, snapshot.context.n], [true, 'done', 2, 2])
    const never = await post(client, 'counter/other/ask?until=counting', { type: 'STOP' })
    assert.deepEqual([never.status, never.error.details.until], [404, 'counting'])
  })
}
