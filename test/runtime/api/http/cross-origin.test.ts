/** Writes that pages of other origins make a browser send. The headers are those of the Fetch standard. */
import assert from 'node:assert/strict'
import { request } from 'node:http'
import { test } from 'node:test'
import { verbNames, verbOf } from '#actors/contract/contract.ts'
import { HttpFixture } from '#test/support/http-fixture.ts'

type Headers = Readonly<Record<string, string>>

const OTHER = 'https://other.example'
const crossSite = { origin: OTHER, 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'cors' }
const form = { 'content-type': 'application/x-www-form-urlencoded' }

/** Not with `fetch`, which sets `Host` and `Sec-Fetch-Mode` itself. */
function post(url: string, headers: Headers, body?: string): Promise<number | undefined> {
  return new Promise((resolve, reject) =>
    request(url, { method: 'POST', headers }, response => resolve(response.resume().statusCode))
      .on('error', reject)
      .end(body),
  )
}

/** `x-allow` stands for CORS middleware that has allowed an origin. */
function openFixture() {
  return HttpFixture.open({}, handler => (request, response) => {
    const allowed = request.headers['x-allow']
    if (allowed !== undefined) response.setHeader('Access-Control-Allow-Origin', allowed)
    handler(request, response)
  })
}

const forged: Readonly<Record<string, Headers>> = {
  'a form': { ...crossSite, ...form, 'sec-fetch-mode': 'navigate' },
  'a multipart form': { ...crossSite, 'content-type': 'multipart/form-data; boundary=x' },
  'a fetch without a content type': crossSite,
  'plain text that names JSON': { ...crossSite, 'content-type': 'text/plain; application/json' },
  'the ping of a link': { ...crossSite, 'sec-fetch-mode': 'no-cors', 'content-type': 'text/ping' },
  'another host of the same site': { origin: 'https://blog.shop.example', 'sec-fetch-site': 'same-site' },
  'a page over plain HTTP': { origin: 'http://other.example', ...form },
  'another port': { origin: 'http://shop.example:81', host: 'shop.example:3000' },
  'a sandboxed frame': { origin: 'null' },
  'a request without Origin': { 'sec-fetch-site': 'cross-site' },
  'a remembered password': { ...crossSite, authorization: 'Basic YTpi' },
  'a form to which a proxy adds a token': {
    ...crossSite,
    'sec-fetch-mode': 'navigate',
    authorization: 'Bearer x',
  },
  'an origin that CORS does not allow': { ...crossSite, 'x-allow': 'https://app.example' },
  'cookies where CORS allows everybody': { ...crossSite, 'x-allow': '*', cookie: 'session=1' },
}

test('no verb that writes can be sent from another origin without a preflight, with a body or without', async () => {
  await using fixture = await openFixture()
  await fixture.ask('/actors/parcel/p/start', { body: { input: { to: 'Ann' } } })
  const before = await fixture.ask('/actors/parcel/p')
  for (const name of verbNames) {
    const { method, path, open } = verbOf(name).http
    if (method === 'GET' || open === 'local') continue
    const url = fixture.url + path.replace(':type/:key', 'parcel/p').replace(/:\w+/, 'x')
    for (const [what, headers] of Object.entries(forged))
      for (const body of [undefined, '{"reason":"r"}'])
        assert.equal(await post(url, headers, body), 403, `${name}: ${what}`)
  }
  assert.deepEqual((await fixture.ask('/actors/parcel/p')).body, before.body)
  assert.equal((await fixture.ask('/actors/parcel/p', { headers: crossSite })).status, 200)
})

test('programs, pages of the same origin and front ends with CORS can write', async () => {
  await using fixture = await openFixture()
  const shop = { origin: 'http://shop.example' }
  const allowed: Readonly<Record<string, Headers>> = {
    curl: {},
    'curl -d': form,
    "Node's fetch": { 'sec-fetch-mode': 'cors' },
    'the same origin behind a proxy': { origin: 'https://shop.example', 'sec-fetch-site': 'same-origin' },
    'the user': { 'sec-fetch-site': 'none' },
    'the same origin over plain HTTP': { origin: fixture.url },
    'the default port in Host': { ...shop, host: 'Shop.example:80' },
    'a proxy that drops the port': { origin: 'http://shop.example:8080', host: 'shop.example' },
    'X-Forwarded-Host': { ...shop, 'x-forwarded-host': 'shop.example, inner' },
    Forwarded: { ...shop, forwarded: 'for=192.0.2.1;host="shop.example";proto=http' },
    'JSON after a preflight': { ...crossSite, 'content-type': 'application/json; charset=utf-8' },
    'a token after a preflight': { ...crossSite, authorization: 'Bearer x' },
    'a CSRF token after a preflight': { ...crossSite, 'x-csrf-token': 'x' },
    'an origin that CORS allows': { ...crossSite, 'x-allow': OTHER, cookie: 'session=1' },
    'CORS that allows everybody': { ...crossSite, 'x-allow': '*' },
  }
  await fixture.ask('/actors/parcel/p/start', { body: { input: { to: 'Ann' } } })
  for (const [what, headers] of Object.entries(allowed))
    assert.equal(await post(`${fixture.url}/actors/parcel/p/retry`, headers), 200, what)
})
