/**
 * Serves the console under any path, whether or not a router has removed that path from the request:
 *
 * - `<mount>/-/api/…`: the routes of the contract
 * - `<mount>/-/files/<name>` and `<mount>?file=<name>`: a file of the page
 * - any other path: the page, whose views are in the fragment of its URL
 */
import { extname } from 'node:path'
import type { HttpHandler, HttpRequest, HttpResponse } from './exchange.ts'
import { type FetchHandler, fetchHandler } from './fetch.ts'
import { targetIn } from './handler.ts'
import { HttpRefusal, replyError } from './replies.ts'

export type ConsoleHandler = HttpHandler & { readonly fetch: FetchHandler }

const POLICY = [
  "default-src 'none'",
  ...['script', 'style', 'img', 'connect', 'worker'].map(kind => `${kind}-src 'self'`),
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
].join('; ')

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.txt': 'text/plain; charset=utf-8',
  '.svg': 'image/svg+xml',
}

/**
 * @param api serves the routes of the contract
 * @param isClosed whether the program lacks the hook `authorize`. The page could show nothing then, so its visitor gets
 *   the refusal of `api`, which says what to add.
 */
export function consoleHandler(api: HttpHandler, isClosed = () => false): ConsoleHandler {
  const handler: HttpHandler = (request, response) => {
    const { path, search } = targetIn(request.url ?? '/')
    const [, part, rest = ''] = /\/-\/(api|files)(\/.*)?$/.exec(path) ?? []
    if (part === 'api') {
      // A browser would resolve the keys `.` and `..` as steps in the path, so the page puts a comma after them.
      const route = rest.replace(/(?<=\/(?:%2E){1,2}),(?=\/|$)/g, '') || '/'
      request.url = search === '' ? route : `${route}?${search}`
      return api(request, response)
    }
    if (isClosed()) return api(request, response)
    const name = part === 'files' ? rest.slice(1) : (new URLSearchParams(search).get('file') ?? 'index.html')
    response.on('error', () => response.destroy())
    serveFile(name, request, response).catch(error => replyError(request, response, error, () => {}))
  }
  // The handler finds its own routes under any mount path, so `fetch` passes the path on unchanged.
  return Object.assign(handler, { fetch: fetchHandler(handler, path => path) })
}

/** @throws HttpRefusal 404, 405 */
async function serveFile(name: string, request: HttpRequest, response: HttpResponse): Promise<void> {
  const { method = 'GET', headers } = request
  if (method !== 'GET' && method !== 'HEAD') {
    const allow = 'GET, HEAD'
    const message = `the console's page allows ${allow}, not ${method}: its API is under '-/api'`
    throw new HttpRefusal(405, message, { allow, method }, { allow })
  }
  const packed = (await import('#console-page')).files.get(name)
  if (packed === undefined)
    throw new HttpRefusal(404, `the console has no file '${name}': reload the page`, { name })
  const gzipped = Buffer.from(packed, 'base64')
  // A client that lists `gzip;q=0` refuses gzip.
  const takesGzip = /\bgzip\b(?!\s*;\s*q=0(\.0*)?\s*(,|$))/i.test(String(headers['accept-encoding']))
  const bytes = takesGzip ? gzipped : (await import('node:zlib')).gunzipSync(gzipped)
  response.writeHead(200, {
    'content-type': TYPES[extname(name)],
    'content-length': bytes.length,
    ...(takesGzip && { 'content-encoding': 'gzip' }),
    vary: 'accept-encoding',
    // A name with a hash changes with its content.
    'cache-control': /-\w{8}\.\w+$/.test(name) ? 'private, max-age=31536000, immutable' : 'no-store',
    'content-security-policy': POLICY,
    'x-content-type-options': 'nosniff',
    'referrer-policy': 'same-origin',
  })
  response.end(method === 'HEAD' ? undefined : bytes)
}
