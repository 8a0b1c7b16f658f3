/**
 * Calls a provider at a URL, with a POST of JSON for each call. With `fetch`, an order would take a quarter more CPU.
 */
import { unescape as percentDecoded } from 'node:querystring'
import { brotliDecompressSync, unzipSync } from 'node:zlib'
import { NonRetryableError } from 'perdure'
import { type Dispatcher, request } from 'undici'
import { Connections } from './connections.ts'

/** A wrong `Retry-After` must not keep an order waiting for days. */
const retryAfterMsMax = 3_600_000
const decompressedBytesMax = 16 * 1024 * 1024

/**
 * Returns a function that makes the call of a name. A user and a password in `base` are sent as Basic authentication.
 */
export function httpProvider(base: string, token: string | undefined) {
  const { origin, pathname, search, username, password } = new URL(base)
  const login =
    (username || password) && Buffer.from(percentDecoded(`${username}:${password}`)).toString('base64')
  const authorization = login ? `Basic ${login}` : token && `Bearer ${token}`
  const connections = new Connections()

  return (name: string) => {
    const url = new URL(`${origin}${pathname.replace(/\/?$/, `/${name}`)}${search}`)
    return async (input: object, signal?: AbortSignal): Promise<unknown> => {
      const headers = {
        accept: '*/*',
        'accept-encoding': 'identity',
        'content-type': 'application/json',
        'user-agent': 'node',
        // The header includes the call's name, since a refund has the same key as its charge.
        ...('key' in input && { 'idempotency-key': encodeURI(`${name}:${input.key}`) }),
        ...(authorization && { authorization }),
      }
      const body = JSON.stringify(input)
      const response = await connections
        .use(dispatcher => request(url, { method: 'POST', headers, body, signal, dispatcher }))
        .catch(error => {
          throw new Error(`${name} got no answer from ${origin}: ${error.message || error.code}`, {
            cause: error,
          })
        })
      const status = response.statusCode
      if (status < 300) return parseAnswer(name, status, await readText(response))
      const message = `${name} was answered ${status}: ${(await readText(response).catch(String)).slice(0, 200)}`
      // Only 402 and 422 are the provider's refusal, as of a card. Any other status is retried: a 401 or 404 comes from
      // a wrong setting, which must not cancel orders.
      if (status === 402 || status === 422) throw new NonRetryableError(message)
      throw Object.assign(
        new Error(message),
        { status },
        retryAfter(String(response.headers['retry-after'] ?? '')),
      )
    }
  }
}

function parseAnswer(name: string, status: number, text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    // More of a successful answer could show payment data.
    throw new SyntaxError(`${name} was answered ${status}, but not with JSON: '${text.slice(0, 20)}'`)
  }
}

/** Some servers compress their answer although the request asks them not to. */
async function readText({ headers, body }: Dispatcher.ResponseData): Promise<string> {
  const encoding = String(headers['content-encoding']).toLowerCase()
  if (!['gzip', 'x-gzip', 'deflate', 'br'].includes(encoding)) return await body.text()
  const decompress = encoding === 'br' ? brotliDecompressSync : unzipSync
  return new TextDecoder().decode(
    decompress(await body.arrayBuffer(), { maxOutputLength: decompressedBytesMax }),
  )
}

/** The header has seconds or a date. Perdure waits for at least an error's `retryAfterMs`. */
export function retryAfter(header: string): { readonly retryAfterMs?: number } {
  const ms = /^[\d.]+$/.test(header) ? 1000 * Number(header) : Date.parse(header) - Date.now()
  return ms > 0 ? { retryAfterMs: Math.min(Math.ceil(ms), retryAfterMsMax) } : {}
}
