/** Client contract: the verbs that wait after their command, as a client serves them over HTTP, and operations that return a state. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type Client, workflow } from '../../runtime/index.js'
import { add, counter } from './client.contract.js'
import type { FixtureMaker } from './client-fixtures.js'

/** Keeps calls until it gets `ANSWER`, and then replies to each with its number. */
const desk = workflow({
  type: 'desk',
  version: '1',
  types: { events: {} as { type: 'WAIT'; n: number } | { type: 'ANSWER' } | { type: 'CLOSE' } },
  context: { waiting: 0 },
  create: () => undefined,
  *run({ receive, reply, context }) {
    const calls = []
    for (;;) {
      const event = yield* receive(['WAIT', 'ANSWER', 'CLOSE'])
      if (event.type === 'CLOSE') return
      if (event.type === 'WAIT') context.waiting = calls.push(event)
      else for (const call of calls.splice(0)) reply(call, call.n)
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
