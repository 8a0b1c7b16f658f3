/** Client contract: the stack of an error has the function that awaited it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { defineMachine, PerdureError } from '#runtime/index.ts'
import type { FixtureMaker } from './client-fixtures.ts'

const meal = defineMachine({
  version: '1',
  selectors: { state: ({ value }) => value },
  machine: createMachine({
    id: 'meal',
    initial: 'cooking',
    states: { cooking: { on: { SERVE: 'served' } }, served: { type: 'final' } },
  }),
})
const SERVE = { type: 'SERVE' }

async function routeOfTheService(request: () => Promise<unknown>) {
  await request()
}

async function otherRoute(request: () => Promise<unknown>) {
  await request()
}

async function readAll(items: AsyncIterable<unknown>) {
  for await (const _ of items);
}

const errorOf = (route: Promise<void>) =>
  route.then(
    () => new Error('there was no error'),
    error => error as Error,
  )

export function clientStacksContract(name: string, open: FixtureMaker): void {
  test(`${name}: the stack of each refusal has the function that awaited it`, async () => {
    await using fixture = await open([meal])
    const { client } = fixture
    const [served, cooking, missing] = ['served', 'cooking', 'missing'].map(key => client.actor(meal, key))
    await served!.start({ table: 4 })
    await served!.ask(SERVE)
    await cooking!.start(undefined)
    const requests: Record<string, () => Promise<unknown>> = {
      start: () => served!.start({ table: 5 }),
      send: () => missing!.send(SERVE),
      ask: () => served!.ask(SERVE),
      call: () => missing!.call(SERVE),
      waitFor: () => served!.waitFor('cooking'),
      output: () => cooking!.output({ timeoutMs: 1 }),
      select: () => missing!.select('state'),
      getPersistedSnapshot: () => missing!.getPersistedSnapshot(),
      changes: () => readAll(served!.changes({ afterSeq: 99 })),
      events: () => readAll(served!.events({ after: '99' })),
      cancel: () => missing!.cancel('a test'),
      terminate: () => missing!.terminate('a test'),
      retry: () => missing!.retry(),
      settle: () => missing!.settle('charge', { as: 'failed', reason: 'a test' }),
      quarantine: () => missing!.quarantine('a test'),
      release: () => missing!.release(),
      pending: () => missing!.pending(),
      reset: () => missing!.reset({ toSeq: 1, reason: 'a test' }),
      fork: () => missing!.fork('copy'),
      upgrade: () => missing!.upgrade(),
      schedule: () => client.schedule('missing'),
      'deadLetters.retry': () => client.deadLetters.retry('missing'),
      'deadLetters.drop': () => client.deadLetters.drop('missing'),
    }
    const lacking: string[] = []
    for (const [method, request] of Object.entries(requests)) {
      const error = await errorOf(routeOfTheService(request))
      if (!(error instanceof PerdureError && error.stack!.includes('routeOfTheService')))
        lacking.push(`${method}: ${error.stack}`)
    }
    assert.deepEqual(lacking, [])
  })

  test(`${name}: the reason of the caller's signal stays untouched, also if it is a Perdure error`, async () => {
    await using fixture = await open([meal])
    const handle = fixture.client.actor(meal, 'm')
    await handle.start(undefined)
    const reason = new PerdureError('Timeout', 'an earlier request has failed')
    const { stack } = reason
    const controller = new AbortController()
    const { signal } = controller
    const waits = [
      handle.waitFor('served', { signal }),
      handle.output({ signal }),
      handle.ask({ type: 'STIR' }, { until: 'served', signal }),
      handle.start(undefined, { until: 'served', signal }),
    ].map(wait => wait.catch(error => error))
    controller.abort(reason)
    for (const error of await Promise.all(waits)) assert.equal(error, reason)
    assert.equal(reason.stack, stack)
  })

  test(`${name}: callers that fail for one cause each get their own stack`, async () => {
    await using fixture = await open([meal])
    // The web client waits for its server to return.
    if (fixture.isWeb) return
    const handle = fixture.client.actor(meal, 'm')
    await handle.start(undefined)
    const errors = [routeOfTheService, otherRoute].map(route => errorOf(route(() => handle.output())))
    await fixture.client.close()
    const routes = (await Promise.all(errors)).map(({ stack }) =>
      stack!.match(/routeOfTheService|otherRoute/g),
    )
    assert.deepEqual(routes, [['routeOfTheService'], ['otherRoute']])
  })
}
