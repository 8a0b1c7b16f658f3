/** What a stored error keeps of its class and its fields, and what it must not keep of an HTTP client's. */
import assert from 'node:assert/strict'
import { Socket } from 'node:net'
import { suite, test } from 'node:test'
import * as fc from 'fast-check'
import { decode, encode, toErrorValue, toJson } from '#actors/codec/codec.ts'
import { ERROR_BYTES_MAX } from '#actors/codec/error-value.ts'
import { withLegacyValues } from '#actors/codec/legacy.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { errorOf, storedError } from '#actors/errors/wire-error.ts'
import { runs } from '#test/support/effort.ts'

const withFields = (fields: object, message = 'no') => Object.assign(new Error(message), fields)

test('an error keeps the status that it inherits from its class', () => {
  class NotFound extends Error {}
  Object.assign(NotFound.prototype, { status: 404, statusCode: 404 })
  const stored = toErrorValue(new NotFound('no'))
  assert.deepEqual(stored, { name: 'NotFound', message: 'no', status: 404, statusCode: 404 })
  assert.deepEqual(toErrorValue(errorOf(stored)), stored)
})

test('an error has the name of its class, unless it has another that code may compare', () => {
  class Unnamed extends Error {}
  class Mistyped extends TypeError {}
  class Named extends Error {
    override name = 'PaymentError'
  }
  class Declined extends Named {}
  const errors = [
    new Unnamed(),
    new Mistyped(),
    new Declined(),
    Object.assign(new Unnamed(), { name: 'Error' }),
  ]
  for (const again of [errors, errors.map(error => errorOf(toErrorValue(error)))])
    assert.deepEqual(
      again.map(toErrorValue).map(({ name, className }) => [name, className]),
      [
        ['Unnamed', undefined],
        ['TypeError', 'Mistyped'],
        ['PaymentError', 'Declined'],
        ['Error', 'Unnamed'],
      ],
    )
})

test('a part that cannot be stored, or is too large, costs only that part', () => {
  const cycle: Record<string, unknown> = { n: 1 }
  cycle.self = cycle
  const parts = { status: 402, at: new Date(0), url: new URL('https://a.test'), run() {}, cycle }
  const all = { ...parts, list: [1, Symbol('s'), 3], page: 'x'.repeat(100_000), many: Array(1e9) }
  const kept = { status: 402, at: new Date(0), cycle: { n: 1 }, list: [1, undefined, 3] }
  const thrown = Object.defineProperty(withFields(all), 'lazy', {
    enumerable: true,
    get: () => assert.fail(),
  })
  assert.deepEqual(toErrorValue(thrown), { name: 'Error', message: 'no', ...kept })
  const { many: _, ...details } = all
  assert.deepEqual(toErrorValue(withFields({ details })).details, kept)
})

test("an application's own fields are kept, also under names that clients use", () => {
  const own = {
    token: 'USDC',
    nextPageToken: 'p2',
    signature: '5xTx',
    authorizationId: 'a1',
    cardAuthorization: 'a2',
    preAuth: 'a3',
    paidToken: 'EUR',
    header: 'amount',
    options: { method: 'card', token: 'EUR' },
    client: { id: 'c1' },
    command: { type: 'PAY' },
    parameters: ['min'],
  }
  const bare = { name: 'Error', message: 'no' }
  const secrets = { accessToken: 'SECRET', googleIdToken: 'SECRET', id_token: 'SECRET', basicAuth: 'SECRET' }
  assert.deepEqual(toErrorValue(withFields({ ...own, ...secrets })), { ...bare, ...own })
  const { token: _, signature: __, header: ___, parameters: ____, ...others } = own
  for (const attached of [{ headers: {} }, { request: {} }, { config: { url: '/' } }, { sql: 'SELECT 1' }])
    assert.deepEqual(toErrorValue(withFields({ ...own, ...attached, body: { token: 'SECRET' } })), {
      ...bare,
      ...others,
      options: { method: 'card' },
      body: {},
    })
  const settings = { options: { host: 'db', pass: 'SECRET' }, command: { name: 'auth', args: ['SECRET'] } }
  assert.deepEqual(toErrorValue(withFields(settings)), bare)
})

test('in a URL only the password and the parameters that are named as credentials are hidden', () => {
  const shown = (text: string) => storedError(new Error(text)).error.message
  for (const name of [
    'sortKey',
    'partition_key',
    'idempotencyKey',
    'pageToken',
    'monkey',
    'author',
    'design',
  ])
    assert.equal(shown(`GET https://a.test/?${name}=x&n=1`), `GET https://a.test/?${name}=x&n=1`)
  const names =
    'key token sig auth apikey api_key appKey subscription-key access_token private_token oauth_token'
  const ofStores = 'client_secret X-Amz-Signature X-Amz-Credential X-Amz-Security-Token AWSAccessKeyId'
  const ofApis = 'auth_key user_key license_key wstoken input_token X-Plex-Token'
  for (const name of `${names} ${ofStores} ${ofApis}`.split(' '))
    for (const url of ['https://a.test/?', 'https://a.test/?n=1&', 'https://a.test/?next=/login?'])
      assert.equal(shown(`${url}${name}=SECRET&m=2`), `${url}${name}=[redacted]&m=2`)
})

test('an error that is both the cause and one of the errors is kept as both', () => {
  const cause = new Error('first')
  const stored = toErrorValue(new AggregateError([cause, cause], 'no', { cause }))
  assert.deepEqual([stored.cause, ...stored.errors!], Array(3).fill({ name: 'Error', message: 'first' }))
})

test('an error of Perdure keeps the fields that code has added', () => {
  const thrown = Object.assign(new PerdureError('NotFound', 'no', { actorId: 'a/b' }), { order: 'o1' })
  assert.deepEqual(toErrorValue(thrown), {
    name: 'PerdureError',
    message: 'no',
    code: 'NotFound',
    order: 'o1',
  })
})

test('releases find a text as `code` and a list as `errors`, or nothing', () => {
  const fields = { code: { network: 51 }, errors: { password: ['is short'] } }
  const stored = toErrorValue(withFields(fields))
  assert.deepEqual(stored, { name: 'Error', message: 'no', irregularFields: fields })
  assert.deepEqual({ ...withLegacyValues(errorOf, stored) }, {})
  assert.deepEqual(withLegacyValues(toErrorValue, withFields(fields)), { name: 'Error', message: 'no' })
})

test('errors by field, and the two errors of a failed disposal, are kept', () => {
  const errors = { email: ['is taken'] }
  assert.deepEqual({ ...errorOf(toErrorValue(withFields({ errors, details: 1 }))) }, { errors, details: 1 })
  const disposal = Object.defineProperties(new Error('no'), {
    name: { value: 'SuppressedError' },
    error: { value: new Error('close') },
    suppressed: { value: new Error('write') },
  })
  const stored = toErrorValue(disposal)
  const [error, suppressed] = ['close', 'write'].map(message => ({ name: 'Error', message }))
  assert.deepEqual(stored, { name: 'SuppressedError', message: 'no', error, suppressed })
  assert.deepEqual(toErrorValue(errorOf(stored)), stored)
})

test('`errors` that cannot be stored do not make an error in a value unstorable', () => {
  class Item {}
  const cycle = withFields({})
  Object.assign(cycle, { errors: [withFields({ parent: cycle })] })
  for (const error of [withFields({ errors: [new Item()] }), withFields({ errors: { run() {} } }), cycle])
    assert.deepEqual({ ...(decode(encode(error)) as Error) }, {})
})

test('an error that a step of a release has stored has the same bytes after that step', () => {
  const invalid = () => withFields({ errors: ['is short'] })
  assert.deepEqual({ ...(decode(encode(invalid())) as Error) }, { errors: ['is short'] })
  const error = invalid()
  assert.deepEqual([withLegacyValues(encode, error), encode(error)], Array(2).fill(encode(withFields({}))))
})

test('a field that is a revoked proxy costs only that field', () => {
  const { proxy, revoke } = Proxy.revocable({}, {})
  revoke()
  assert.deepEqual(toErrorValue(withFields({ options: proxy, status: 402 })), {
    name: 'Error',
    message: 'no',
    status: 402,
  })
})

test('an error within the details is still the cause', () => {
  const cause = withFields({ socket: new Socket(), port: 1 }, 'reset')
  const stored = { name: 'Error', message: 'reset', port: 1 }
  const { details, cause: kept } = toErrorValue(withFields({ details: { cause }, cause }))
  assert.deepEqual([details, kept], [{ cause: stored }, stored])
})

test("a client's error in details that can be stored loses only what is withheld", () => {
  const detailsWith = (fields: object) => ({
    token: 'USDC',
    own: withFields({ token: 'EUR' }),
    failed: new Error('outer', { cause: withFields({ code: 7, ...fields }) }),
  })
  const attached = { headers: { 'set-cookie': 'SECRET' } }
  const details = detailsWith(attached)
  const stored = toErrorValue(withFields({ details }))
  assert.deepEqual([stored.details, details], [detailsWith({}), detailsWith(attached)])
  assert.deepEqual(toErrorValue(errorOf(stored)), stored)
  assert.deepEqual(withLegacyValues(toErrorValue, withFields({ details })).details, details)
})

suite('no secret is stored of an error in the shape of', () => {
  const url = 'https://ann:SECRET@api.test/v1?page=2&api_key=SECRET'
  const headers = { 'x-session': 'SECRET' }
  const request = { url, headers, body: 'SECRET' }
  const body = { type: 'card_error', payment_intent: { id: 'pi_1', client_secret: 'SECRET' } }
  const shownBody = { type: 'card_error', payment_intent: { id: 'pi_1' } }
  const hidden = (error: Error, name: string, value: unknown) => Object.defineProperty(error, name, { value })
  const shapes: Record<string, [thrown: unknown, fields: object]> = {
    axios: [
      withFields({ status: 402, config: { data: 'SECRET' }, request: new Socket(), response: { headers } }),
      { status: 402 },
    ],
    got: [
      hidden(withFields({ options: request }, `POST ${url}`), 'response', { statusCode: 402 }),
      { status: 402 },
    ],
    ky: [
      withFields({ options: request, response: new Response('SECRET', { status: 402 }) }, `POST ${url}`),
      { status: 402 },
    ],
    undici: [withFields({ statusCode: 402, headers, body }), { statusCode: 402, body: shownBody }],
    Stripe: [
      withFields({ ...body, raw: { ...body, headers }, headers, requestId: 'r' }),
      { ...shownBody, requestId: 'r' },
    ],
    OpenAI: [
      withFields({ status: 402, headers: new Headers(headers), error: body }),
      { status: 402, error: shownBody },
    ],
    AWS: [
      withFields({
        $metadata: { httpStatusCode: 403 },
        $response: request,
        ...Object.fromEntries(
          ['AWSAccessKeyId', 'CanonicalRequest', 'StringToSign', 'SignatureProvided', 'Token-0'].map(name => [
            name,
            'SECRET',
          ]),
        ),
      }),
      { $metadata: { httpStatusCode: 403 } },
    ],
    'AWS, with a response that is not enumerable': [
      Object.defineProperty(
        withFields({ $metadata: { httpStatusCode: 400 }, 'Token-0': 'SECRET', SignatureProvided: 'SECRET' }),
        '$response',
        { value: request },
      ),
      { $metadata: { httpStatusCode: 400 } },
    ],
    'the AI SDK': [
      withFields({ url, requestBodyValues: request, responseHeaders: headers, maxTokens: 5 }),
      { url: 'https://ann:[redacted]@api.test/v1?page=2&api_key=[redacted]', maxTokens: 5 },
    ],
    'a thrown response': [{ status: 402, headers, config: request }, { status: 402 }],
  }
  for (const [client, [thrown, fields]] of Object.entries(shapes))
    test(client, () => {
      const { name: _, message: __, ...kept } = storedError(thrown).error
      assert.deepEqual(kept, fields)
      const wrappers = [
        thrown,
        new Error('outer', { cause: thrown }),
        new AggregateError([thrown]),
        withFields({ original: thrown }),
        ...(thrown instanceof Error
          ? [{ errors: { charge: thrown } }, { details: { tries: [thrown] } }].map(one => withFields(one))
          : []),
        withFields({ details: { thrown, url: new URL(url) } }),
      ]
      for (const wrapper of wrappers) assert.doesNotMatch(toJson(storedError(wrapper)), /SECRET/)
    })
})

test('with any fields, an error is bounded, and stays the same when it is thrown again', async () => {
  const values = fc.anything({ withBigInt: true, withDate: true, withMap: true, withNullPrototype: true })
  const names = fc.oneof(fc.string(), fc.constantFrom('toString', '__proto__', 'classInstance', 'className'))
  await fc.assert(
    fc.property(fc.dictionary(names, values), fields => {
      const error = Object.defineProperties(new Error('no'), Object.getOwnPropertyDescriptors(fields))
      const stored = toErrorValue(error)
      assert.ok(encode(stored).length <= ERROR_BYTES_MAX)
      assert.deepEqual([toErrorValue(stored), toErrorValue(errorOf(stored))], [stored, stored])
    }),
    { numRuns: runs(200) },
  )
})
