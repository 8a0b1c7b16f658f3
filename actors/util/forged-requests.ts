/**
 * Detects cross-site request forgery. A browser sends some writes to any origin without asking first (forms, `fetch`
 * without a body or with a plain one, beacons), and adds the user's cookies. Other cross-origin writes follow a preflight,
 * which only the server around the handler can allow.
 */

/** By their names in lower case. */
type Headers = Readonly<Record<string, unknown>> & {
  readonly [Name in 'origin' | 'host' | 'authorization']?: string
}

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

/**
 * Why a write is refused; undefined unless a page of another origin may have sent it without a preflight.
 * @param hasDataType whether its content type is one that no form can have, such as JSON
 */
export function forgeryProblem(headers: Headers, hasDataType: boolean): string | undefined {
  if (!isCrossOrigin(headers) || wasPreflighted(headers, hasDataType)) return undefined
  return (
    `a write from ${headers.origin ?? 'another site'} without a CORS preflight is refused: send it with 'content-type: application/json', ` +
    'also if it has no body. If the page is on this origin, let the proxy pass on Host or set X-Forwarded-Host'
  )
}

/** Browsers send `Sec-Fetch-Site` over HTTPS and to localhost, and `Origin` with every write. Other clients send neither. */
function isCrossOrigin(headers: Headers): boolean {
  const { origin, 'sec-fetch-site': site } = headers
  // `none` means that the user has made the request directly, as from a bookmark.
  if (site !== undefined) return site !== 'same-origin' && site !== 'none'
  if (origin === undefined) return false
  // A sandboxed frame or a local file has the origin `null`.
  if (!URL.canParse(origin)) return true
  const { protocol, host, hostname } = new URL(origin)
  const withPort = `${host}:${protocol === 'https:' ? 443 : 80}`
  // Proxies often leave out the port.
  return !hostsOf(headers).some(candidate => [host, hostname, withPort].includes(candidate))
}

/** The host that the browser has addressed, as the request and the proxies on its way name it. */
function hostsOf(headers: Headers): string[] {
  const forwarded = [...String(headers.forwarded ?? '').matchAll(/(?:^|[;,])\s*host="?([^";,]+)/gi)]
  return [
    headers.host ?? String(headers[':authority'] ?? ''),
    ...String(headers['x-forwarded-host'] ?? '').split(','),
    ...forwarded.map(([, host]) => host!),
  ]
    .map(host => host.trim().toLowerCase())
    .filter(host => host !== '')
}

function wasPreflighted(headers: Headers, hasDataType: boolean): boolean {
  // Over plain HTTP a browser sends `Sec-Fetch-Mode` only to localhost. Without it, the other headers decide.
  const { authorization, 'sec-fetch-mode': mode = 'cors' } = headers
  // Forms and `no-cors` requests are never preflighted: a header that suggests it comes from a proxy.
  if (mode !== 'cors') return false
  return (
    hasDataType ||
    PREFLIGHTED_HEADERS.some(name => name in headers) ||
    (authorization !== undefined && !AMBIENT_AUTHORIZATION.test(authorization))
  )
}
