/** A request without credentials gets nothing but a health check, whichever way it comes. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { verbOf } from '#actors/contract/contract.ts'
import { type Client, connect } from '#runtime/index.ts'
import {
  payment,
  plantedRuntime,
  requestFor,
  sampleInput,
  servedVerbs,
} from '#test/support/contract-requests.ts'
import { listeningLogger } from '#test/support/engine-fixture.ts'
import { testLimits } from '#test/support/timeouts.ts'

/** The only routes that need no credentials. */
const HEALTH_CHECKS = ['GET /healthz', 'GET /readyz']

type Serve = (request: Request) => Promise<Response>

/** All routes, as an open runtime lists them when it gets an unknown one. */
async function allRoutes(t: TestContext): Promise<string[]> {
  const { runtime } = await plantedRuntime(t)
  const unknown = await runtime.fetch(new Request('http://localhost/no-route'))
  return Object(await unknown.json()).error.details.known
}

function requestTo(route: string, letter: string): Request {
  const [method, path] = route.split(' ') as [string, string]
  const verb = servedVerbs.find(name => `${verbOf(name).http.method} ${verbOf(name).http.path}` === route)
  if (verb !== undefined) return requestFor(verb, sampleInput(verb, 'p', letter))
  return new Request(`http://localhost${path.replace(':hash', '0'.repeat(64))}`, { method })
}

/** Sends the requests to another origin or below another path. */
function below(base: string, serve: Serve): Serve {
  return async request => {
    const { method, headers, url } = request
    const body = request.body && (await request.arrayBuffer())
    return serve(new Request(url.replace('http://localhost', base), { method, headers, body }))
  }
}

async function originOf(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer(listener)
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function waysInto(t: TestContext, host: Client): Promise<Record<string, Serve>> {
  return {
    handler: below(await originOf(t, host.handler), fetch),
    fetch: host.fetch,
    console: below(`${await originOf(t, host.console)}/admin/-/api`, fetch),
    'console.fetch': below('http://localhost/admin/-/api', host.console.fetch),
  }
}

for (const [name, authorize, refusal] of [
  ["without 'authorize'", undefined, 403],
  ["if 'authorize' does not know the caller", () => undefined, 401],
] as const)
  test(`${name}, a runtime and its client refuse every route except the health checks`, async t => {
    const routes = await allRoutes(t)
    assert.ok(routes.length > servedVerbs.length)
    const { runtime, path, plant } = await plantedRuntime(t, { authorize })
    const letter = await plant('p')
    const logger = listeningLogger()
    await using client = await connect({ actors: [payment], path, limits: testLimits, logger, authorize })
    const { seq } = (await runtime.actor(payment, 'p').getSnapshot())!

    for (const host of [runtime, client])
      for (const [way, serve] of Object.entries(await waysInto(t, host)))
        for (const route of routes) {
          const response = await serve(requestTo(route, letter))
          await response.body?.cancel()
          assert.equal(response.status, HEALTH_CHECKS.includes(route) ? 200 : refusal, `${route} by ${way}`)
        }
    assert.equal((await runtime.actor(payment, 'p').getSnapshot())?.seq, seq)
  })

test("the refusal, the console's page and one line of the log say what to add", async t => {
  const logger = listeningLogger()
  const { runtime } = await plantedRuntime(t, { authorize: undefined, logger })
  await runtime.fetch(new Request('http://localhost/healthz'))
  assert.deepEqual(logger.logged, [])

  const advice = /pass the option 'authorize'.*'authorize: \(\) => true'/
  for (const response of [
    await runtime.fetch(new Request('http://localhost/actors/payment/p')),
    await runtime.console.fetch(new Request('http://localhost/admin')),
  ]) {
    assert.equal(response.status, 403)
    assert.match(await response.text(), advice)
  }
  assert.equal(logger.logged.length, 1)
  assert.match(logger.logged[0]!, advice)
})

test("'authorize: () => true' gives all roles to a caller without a name", async t => {
  const { runtime, plant } = await plantedRuntime(t, { authorize: () => true })
  await plant('p')
  const read = async (request: Request) => Object(await (await runtime.fetch(request)).json())
  assert.deepEqual(await read(new Request('http://localhost/caller')), {
    ok: true,
    roles: ['view', 'act', 'operate', 'work'],
  })
  await read(requestFor('send', sampleInput('send', 'p', '')))
  await read(requestFor('terminate', sampleInput('terminate', 'p', '')))
  // The audit log has every operation, but only the events of callers with a name.
  const { records } = await read(requestFor('audit', {}))
  assert.deepEqual(
    records.map(({ operation, caller, via }: Record<string, unknown>) => ({ operation, caller, via })),
    [{ operation: 'terminate', caller: undefined, via: 'http' }],
  )
})
