/** The errors of real clients, as they are stored, and whether they count as an answer. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempDisposableSync } from 'node:fs'
import { createServer, get } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import Stripe from 'stripe'
import { storedError } from '#actors/errors/wire-error.ts'
import { alwaysRetry } from '#apps/orders/actors/common/retries.ts'
import { httpProvider } from '#apps/orders/service/providers/http-provider.ts'
import { rethrowWithoutSecrets } from '#apps/orders/service/stripe/client.ts'
import { type Answer, answerOf } from '#runtime/core/engine/step/calls/attempt-answer.ts'
import { NonRetryableError } from '#runtime/index.ts'

/** The last part of a request's path says what happens to it. */
const server = createServer(({ url, socket }, response) => {
  const fault = url!.split('/').at(-1)
  if (fault === 'break') socket.destroy()
  else if (fault === 'cut')
    response.writeHead(200, { 'content-length': 99 }).write('{', () => socket.destroy())
  else if (fault === 'garbage') response.end('<html>')
  else if (fault !== 'hang') response.writeHead(Number(fault)).end('{"error":{"message":"no"}}')
})
await once(server.listen(0, '127.0.0.1'), 'listening')
after(() => server.close().closeAllConnections())

const { port } = server.address() as AddressInfo
const origin = `http://127.0.0.1:${port}`
const stripeOptions = { host: '127.0.0.1', port, protocol: 'http', maxNetworkRetries: 0 } as const
const stripe = (fault: string, options = {}) =>
  new Stripe('sk_test_1', { ...stripeOptions, ...options }).charges.retrieve(fault)
const provider = (fault: string) => alwaysRetry(() => httpProvider(origin, undefined)(fault)({}))
const throwing = (fields: object) => () => Promise.reject(Object.assign(new Error('failed'), fields))
const refused = () => Object.assign(new Error('refused'), { code: 'ECONNREFUSED' })
const refusingStripe = (maxNetworkRetries: number) =>
  stripe('200', {
    maxNetworkRetries,
    httpClient: Stripe.createFetchHttpClient(throwing({ cause: refused() })),
  })

async function connectToNothing(): Promise<unknown> {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'answer-'))
  return await once(get({ socketPath: join(directory.path, 'none') }), 'response')
}

const cases: Record<Answer, Record<string, () => Promise<unknown>>> = {
  unanswered: {
    'a fetch whose connection breaks': () => fetch(`${origin}/break`),
    'a fetch whose body is cut off': async () => (await fetch(`${origin}/cut`)).text(),
    'a fetch that times out': () => fetch(`${origin}/hang`, { signal: AbortSignal.timeout(20) }),
    'a fetch that is aborted': () => fetch(`${origin}/hang`, { signal: AbortSignal.abort() }),
    'a broken connection of node:http': () => once(get(`${origin}/break`), 'response'),
    'a status 503': throwing({ status: 503 }),
    'a status 500 with the code from its body': throwing({ status: 500, code: 'ECONNREFUSED' }),
    'a status 502 that quotes a refused connection': throwing({ status: 502, errors: [refused()] }),
    'a status 500 in a response': throwing({ response: { status: 500 } }),
    'a status 500 of the AWS SDK': throwing({ $metadata: { httpStatusCode: 500 } }),
    'a non-retryable error around a broken connection': () =>
      fetch(`${origin}/break`).catch(cause => Promise.reject(new NonRetryableError('failed', { cause }))),
    "Stripe's broken connection": () => stripe('break'),
    "Stripe's timeout": () => stripe('hang', { timeout: 20 }),
    "Stripe's status 500": () => stripe('500'),
    "Stripe's unreadable response": () => stripe('garbage'),
    "Stripe's refused connection after an earlier try": () => refusingStripe(1),
    "the order service's broken connection": () => provider('break'),
    "the order service's status 502": () => provider('502'),
    "the order service's broken connection to Stripe": () => stripe('break').catch(rethrowWithoutSecrets),
    "the order service's status 500 of Stripe": () => stripe('500').catch(rethrowWithoutSecrets),
  },
  unsent: {
    'a socket that does not exist': connectToNothing,
    'a refused connection': throwing({ cause: refused() }),
    'a timeout while connecting': throwing({ code: 'ETIMEDOUT', syscall: 'connect' }),
    'two addresses that refuse': throwing({ code: 'ETIMEDOUT', errors: [refused(), refused()] }),
    "Stripe's refused connection": () => refusingStripe(0),
    "the order service's refused connection to Stripe": () => refusingStripe(0).catch(rethrowWithoutSecrets),
  },
  answered: {
    'a plain error': throwing({}),
    'a status 429': throwing({ status: 429 }),
    'an error whose detail is a text': throwing({ detail: 'no funds' }),
    "Stripe's decline": () => stripe('402'),
    "the order service's refusal": () => provider('402'),
  },
}

for (const [expected, calls] of Object.entries(cases))
  for (const [name, call] of Object.entries(calls))
    test(`${name} is ${expected}`, async () => {
      const thrown = await call().then(
        () => assert.fail('the call has succeeded'),
        error => error,
      )
      assert.equal(answerOf(storedError(thrown).error), expected)
    })
