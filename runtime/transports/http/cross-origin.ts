/**
 * Refuses cross-site request forgery. A browser sends some writes to any origin without asking first (forms, `fetch`
 * without a body or with a plain one, beacons), and adds the user's cookies. Other cross-origin writes follow a preflight,
 * which only the server around the handler can allow.
 */
import type { IncomingHttpHeaders } from 'node:http'
import type { HttpRequest, HttpResponse } from './exchange.js'
import { isReadable, mediaType } from './read-input.js'
import { HttpRefusal } from './replies.js'

/** Headers that a page can only send after a preflight, and that proxies do not usually add. */
const PREFLIGHTED_HEADERS = [
  'idempotency-key',
  'x-requested-with',
  'x-csrf-token',
  'x-xsrf-token',
  'x-api-key',
]

/** Credentials that a browser adds by itself, as it does cookies. */
const AMBIENT_AUTHORIZATION = /^(?:basic|digest|negotiate|ntlm)\b/i

/** @throws HttpRefusal 403 */
export function assertNotForged({ headers }: HttpRequest, response: HttpResponse): void {
  if (!isCrossOrigin(headers) || wasPreflighted(headers) || isAllowedByServer(headers, response)) return
  const { origin = 'another site' } = headers
  throw new HttpRefusal(
    403,
    `a write from ${origin} without a CORS preflight is refused: send it with 'content-type: application/json', ` +
      'also if it has no body. If the page is on this origin, let the proxy pass on Host or set X-Forwarded-Host',
    { origin },
  )
}

/** Browsers send `Sec-Fetch-Site` over HTTPS and to localhost, and `Origin` with every write. Other clients send neither. */
function isCrossOrigin(headers: IncomingHttpHeaders): boolean {
  const { origin, 'sec-fetch-site': site } = headers
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  if (origin === undefined) return false
  if (!URL.canParse(origin)) return true
  const { protocol, host, hostname } = new URL(origin)
  const withPort = `${host}:${protocol === 'https:' ? 443 : 80}`
  // Proxies often leave out the port.
  return !hostsOf(headers).some(one => [host, hostname, withPort].includes(one))
}

/** The host that the browser has addressed, as the request and the proxies on its way name it. */
function hostsOf(headers: IncomingHttpHeaders): string[] {
  const forwarded = [...String(headers.forwarded ?? '').matchAll(/(?:^|[;,])\s*host="?([^";,]+)/gi)]
  return [
    headers.host ?? String(headers[':authority'] ?? ''),
    ...String(headers['x-forwarded-host'] ?? '').split(','),
    ...forwarded.map(([, host]) => host!),
  ]
    .map(host => host.trim().toLowerCase())
    .filter(host => host !== '')
}

function wasPreflighted(headers: IncomingHttpHeaders): boolean {
  const { authorization, 'sec-fetch-mode': mode = 'cors' } = headers
  // Forms and `no-cors` requests are never preflighted: a header that suggests it comes from a proxy.
  if (mode !== 'cors') return false
  return (
    isReadable(mediaType(headers['content-type'])) ||
    PREFLIGHTED_HEADERS.some(name => name in headers) ||
    (authorization !== undefined && !AMBIENT_AUTHORIZATION.test(authorization))
  )
}

/** Whether CORS middleware before the handler has allowed the origin. As in CORS itself, `*` does not cover credentials. */
function isAllowedByServer(headers: IncomingHttpHeaders, response: HttpResponse): boolean {
  const allowed = response.getHeader('access-control-allow-origin')
  if (allowed === '*') return headers.cookie === undefined && headers.authorization === undefined
  return allowed !== undefined && String(allowed) === headers.origin
}
