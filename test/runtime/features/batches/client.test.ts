/** Batch operations in virtual time: which actors they reach, how often, and what they report. */
import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { suite, test } from 'node:test'
import { setup } from 'xstate'
import { activity, defineMachine, defineWorkflow } from '#machines/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const account = defineMachine({
  version: '1',
  machine: setup({
    types: {
      input: {} as { customer: string },
      context: {} as { customer: string },
      events: {} as { type: 'CREDIT' } | { type: 'CLOSE' } | { type: 'REOPEN' },
    },
  }).createMachine({
    id: 'account',
    context: ({ input }) => input,
    initial: 'open',
    states: {
      open: {
        on: {
          CREDIT: 'credited',
          CLOSE: 'closed',
        },
      },
      credited: { on: { CREDIT: 'creditedTwice', CLOSE: 'closed' } },
      creditedTwice: {},
      closed: { type: 'final' },
    },
  }),
  attributes: ({ context }) => ({ customer: context.customer }),
})

async function runtimeWith(accounts: number) {
  const runtime = await createTestRuntime({ actors: [account], now: '2026-05-01T00:00:00Z' })
  await Promise.all(
    Array.from({ length: accounts }, (_, n) =>
      runtime
        .actor(account, `a-${String(n).padStart(3, '0')}`)
        .start({ customer: n % 10 === 9 ? 'bob' : 'ann' }),
    ),
  )
  return runtime
}

const anns = { where: { customer: 'ann' } } as const

suite('a batch', () => {
  test('with an invalid query is refused and terminates no actor', async () => {
    await using runtime = await runtimeWith(2)
    for (const query of [
      { customer: 'bob' },
      { customer: undefined },
      { limit: 1 },
      { type: 'order' },
      { status: 'open' },
      undefined,
    ])
      await assert.rejects(runtime.batch('typo', account, query as never, { terminate: 'left' }), {
        code: 'InvalidEvent',
      })
    await assert.rejects(runtime.count(account, { customer: 'bob' } as never), /no option 'customer'/)
    assert.equal(await runtime.count(account, { status: 'active' }), 2)
  })

  test('for an unknown type is refused over HTTP, and leaves its id free', async t => {
    await using runtime = await runtimeWith(1)
    const server = createServer(runtime.handler)
    await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
    t.after(() => server.close().closeAllConnections())
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/actors/perdure:batch/b/start`
    const start = async (type: string) => {
      const body = JSON.stringify({ input: { query: { type }, order: { terminate: 'left' } } })
      const response = await fetch(url, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body,
      })
      return `${response.status} ${await response.text()}`
    }
    assert.match(await start('acount'), /^400 .*a type of account.*'acount'/)
    assert.match(await start('account'), /^201/)
  })

  test('takes its operation over HTTP as `operation` or as `order`, and stores it as `order`', async () => {
    await using runtime = await runtimeWith(3)
    const request = async (path: string, input?: object) => {
      const headers = { 'content-type': 'application/json', 'idempotency-key': 'batch' }
      const post = input && { method: 'POST', headers, body: JSON.stringify({ input }) }
      const response = await runtime.fetch(
        new Request(`http://localhost/actors/perdure:batch/b/${path}`, post),
      )
      return `${response.status} ${await response.text()}`
    }
    const [query, operation] = [{ type: 'account' }, { terminate: 'left' }]
    assert.match(await request('start', { query, operation, order: operation }), /^400 .*either 'operation'/)
    assert.match(await request('start', { query, operation: {} }), /^400 .*operation: must have one of/)
    assert.match(await request('start?until=done', { query, operation }), /^201 .*"applied":3/)
    assert.match(await request('start', { query, order: operation }), /^20\d .*"duplicate":true/)
    assert.match(
      await request('history'),
      /"input":{"query":{"type":"account"},"order":{"terminate":"left"}}/,
    )
  })

  test('sends its event once to each matching actor, despite a crash within a page', async () => {
    await using runtime = await runtimeWith(300)
    const batch = await runtime.batch('credit', account, anns, { send: { type: 'CREDIT' } })
    await runtime.actor(account, 'a-150').waitFor('credited')
    await runtime.crash()
    await runtime.advance(60_000)
    assert.deepEqual(await batch.output(), { matched: 270, applied: 270, skipped: 0, failed: 0 })
    assert.equal(await runtime.count(account, { ...anns, state: 'credited' }), 270)
    assert.equal(await runtime.count(account, { state: 'open' }), 30)
  })

  test('is idempotent by id, and refuses the same id with another query', async () => {
    await using runtime = await runtimeWith(20)
    const credit = () => runtime.batch('credit', account, anns, { send: { type: 'CREDIT' } })
    await (await credit()).output()
    assert.deepEqual(await (await credit()).output(), { matched: 18, applied: 18, skipped: 0, failed: 0 })
    assert.equal(await runtime.count(account, { state: 'credited' }), 18)
    await assert.rejects(runtime.batch('credit', account, {}, { send: { type: 'CREDIT' } }), {
      code: 'IdConflict',
    })
  })

  test('terminates actors, skips those that have ended, and reports failures', async () => {
    await using runtime = await runtimeWith(20)
    await runtime.actor(account, 'a-000').send({ type: 'CLOSE' })
    const reopened = await runtime.batch('reopen', account, anns, { send: { type: 'REOPEN' } })
    assert.deepEqual(await reopened.output(), { matched: 17, applied: 0, skipped: 0, failed: 17 })
    assert.match((await reopened.getSnapshot())?.context.failure ?? '', /account\/a-018.*REOPEN/)
    const ended = await runtime.batch('end', account, anns, { terminate: 'ann left' })
    assert.deepEqual(await ended.output(), { matched: 17, applied: 17, skipped: 0, failed: 0 })
    assert.equal(await runtime.count(account, { status: 'stopped' }), 17)
    assert.equal(await runtime.count(account, { status: 'active' }), 2)
  })

  test('cancels actors, whose clean-up gets the reason and is not waited for', async () => {
    const offer = defineWorkflow({
      type: 'offer',
      context: { reason: '' },
      *run({ sleep, cancelReason, context }) {
        try {
          yield* sleep('30d')
        } finally {
          context.reason = cancelReason() ?? ''
          yield* sleep('1h')
        }
      },
    })
    await using runtime = await createTestRuntime({ actors: [offer] })
    for (const key of ['a-1', 'a-2', 'b-1']) await runtime.actor(offer, key).start(undefined)
    await assert.rejects(runtime.batch('empty', offer, {}, { cancel: ' ' }), { code: 'InvalidEvent' })
    const batch = await runtime.batch('over', offer, { prefix: 'a-' }, { cancel: 'the sale is over' })
    assert.deepEqual(await batch.output(), { matched: 2, applied: 2, skipped: 0, failed: 0 })
    assert.equal(await runtime.count(offer, { status: 'active' }), 3)
    await runtime.advance('1h')
    assert.equal(await runtime.count(offer, { status: 'active' }), 1)
    assert.equal((await runtime.actor(offer, 'a-2').getSnapshot())?.context.reason, 'the sale is over')
  })

  test('retries failed activities immediately, matching only actors that have any', async () => {
    let isDown = true
    const work = activity(
      async () => {
        if (isDown) throw new Error('the service is down')
      },
      { retry: { initialMs: 3_600_000, maxMs: 3_600_000 } },
    )
    const job = defineMachine({
      version: '1',
      machine: setup({ actors: { work } }).createMachine({
        id: 'job',
        initial: 'idle',
        states: {
          idle: { on: { WORK: 'working' } },
          working: { invoke: { src: 'work', onDone: 'worked' } },
          worked: {},
        },
      }),
    })
    await using runtime = await createTestRuntime({ actors: [job] })
    for (const key of ['a', 'b', 'c']) await runtime.actor(job, key).start(undefined)
    for (const key of ['a', 'b']) await runtime.actor(job, key).send({ type: 'WORK' })
    await runtime.advance(0)
    assert.equal(await runtime.count(job, { retrying: true }), 2)
    isDown = false
    const batch = await runtime.batch('up-again', job, {}, { retry: true })
    assert.deepEqual(await batch.output(), { matched: 2, applied: 2, skipped: 0, failed: 0 })
    await runtime.advance(0)
    assert.equal(await runtime.count(job, { state: 'worked' }), 2)
  })

  test('refuses invalid arguments before anything is stored', async () => {
    await using runtime = await runtimeWith(1)
    const wrong = [
      runtime.batch('wrong', account, { where: { customer: {} } }, { terminate: 'x' }),
      runtime.batch('wrong', account, {}, { terminate: ' ' }),
      runtime.batch('wrong', account, {}, {} as { terminate: string }),
    ]
    for (const one of wrong) await assert.rejects(one, { code: 'InvalidEvent' })
    assert.equal(await runtime.count(account, { status: 'active' }), 1)
  })
})
