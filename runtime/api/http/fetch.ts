/** Serves web `Request`s with the HTTP handler: finds the mount path, and adapts bodies, backpressure and disconnects. */
import type { OutgoingHttpHeaders } from 'node:http'
import { Readable, Writable } from 'node:stream'
import { onAbort } from '#actors/util/listeners.ts'
import type { HttpHandler, HttpRequest, HttpResponse } from './exchange.ts'
import { isRoute } from './handler.ts'

/** `context` is `{ basePath }`, or whatever a framework passes to its handlers. */
export type FetchHandler = (
  request: Request,
  context?: { readonly basePath: string } | object,
) => Promise<Response>

/**
 * The segments that always begin a route. A mount path may contain any other segment, such as `system`, so those begin
 * a route only if the rest of the path fits that route.
 */
const RESERVED_ROOTS: ReadonlySet<string> = new Set(
  'stats actors events activities queues dead-letters compact backup blobs openapi.json metrics healthz readyz'.split(
    ' ',
  ),
)

/** nginx's status for a request whose client has disconnected. */
const CLIENT_CLOSED = 499
/** Bytes of a stream that are buffered for a slow client. */
const STREAM_BUFFER_BYTES = 16 * 1024

/** @param pathFor returns the path that the handler gets; by default the route without the mount path. */
export function fetchHandler(
  handler: HttpHandler,
  pathFor: (path: string, context: { basePath?: unknown }) => string | Promise<string> = routePath,
): FetchHandler {
  return async (request, context) => {
    const url = new URL(request.url)
    const path = await pathFor(url.pathname, Object(context))
    return new Promise(resolve => {
      if (request.signal.aborted) resolve(new Response(null, { status: CLIENT_CLOSED }))
      else handler(requestOf(request, url, path), new WebResponse(request, resolve))
    })
  }
}

/**
 * The path without the mount path. Unless the context says where that ends, the route begins at the first segment that
 * any route begins with. Later segments are never tried, since middleware may have authorized the request by its path.
 */
async function routePath(path: string, context: { basePath?: unknown; params?: unknown }): Promise<string> {
  const segments = path.split('/').slice(1)
  if (typeof context.basePath === 'string') {
    const base = context.basePath.split('/').filter(segment => segment !== '')
    const isMounted = base.every((segment, index) => segments[index] === segment)
    return isMounted ? `/${segments.slice(base.length).join('/')}` : path
  }
  // Next.js passes the segments of a catch-all route as an array, and nothing for the mount path itself.
  const params = await context.params
  const values = Object.values(params ?? {})
  if (params !== undefined && values.every(value => value === undefined)) return '/'
  const catchAll = values.find(Array.isArray)
  if (catchAll !== undefined) {
    const end = segments.at(-1) === '' ? segments.length - 1 : segments.length
    return `/${segments.slice(end - catchAll.length, end).join('/')}`
  }
  const start = segments.findIndex(
    (segment, index) => RESERVED_ROOTS.has(segment) || isRoute(segments.slice(index)),
  )
  if (start !== -1) return `/${segments.slice(start).join('/')}`
  // No segment begins a route. If the framework passes `params`, or the path ends with a slash, the path is taken as
  // the mount path itself. Any other path is passed on unchanged, and the handler answers it with 404.
  return 'params' in context || path.endsWith('/') ? '/' : path
}

function requestOf(request: Request, { host, search }: URL, path: string): HttpRequest {
  if (request.bodyUsed)
    throw new TypeError(
      'the body of the request has already been read: pass request.clone() to what reads it first',
    )
  return Object.assign(Readable.from(request.body ?? [], { objectMode: false }), {
    method: request.method,
    url: `${path}${search}`,
    headers: { host, ...Object.fromEntries(request.headers) },
    complete: true,
    original: request,
  })
}

/** Becomes a `Response` when its head is written. Its body is a stream, unless it is written at once with its length. */
class WebResponse extends Writable implements HttpResponse {
  /** Also keeps the request from being collected, after which its signal would no longer abort. */
  readonly #request: Request
  readonly #resolve: (response: Response) => void
  readonly #removeAbortListener: () => void
  #head: ResponseInit | undefined
  #length = 0
  #stream: ReadableStreamDefaultController<Uint8Array> | undefined
  /** Completes the write that filled the stream's buffer. */
  #resume: (() => void) | undefined

  constructor(request: Request, resolve: (response: Response) => void) {
    super()
    this.#request = request
    this.#resolve = resolve
    this.#removeAbortListener = onAbort(request.signal, () => this.destroy())
  }

  get headersSent(): boolean {
    return this.#head !== undefined
  }

  getHeader(): undefined {
    return undefined
  }

  /** The connection is the server's to manage. */
  writeHead(status: number, { connection: _, ...headers }: OutgoingHttpHeaders): this {
    this.#head = { status, headers: Object.entries(headers).map(([name, value]) => [name, String(value)]) }
    this.#length = Number(headers['content-length'] ?? 0)
    if (status === 204 || headers['content-length'] === 0 || this.#request.method === 'HEAD')
      this.#resolve(new Response(null, this.#head))
    else if (headers['content-length'] === undefined)
      this.#resolve(new Response(this.#openStream(), this.#head))
    return this
  }

  #openStream(): ReadableStream<Uint8Array> {
    return new ReadableStream<Uint8Array>(
      {
        start: controller => {
          this.#stream = controller
        },
        pull: () => {
          const resume = this.#resume
          this.#resume = undefined
          resume?.()
        },
        cancel: () => {
          this.#stream = undefined
          this.destroy()
        },
      },
      new ByteLengthQueuingStrategy({ highWaterMark: STREAM_BUFFER_BYTES }),
    )
  }

  override _write(chunk: Uint8Array<ArrayBuffer>, _encoding: string, done: () => void): void {
    // If the head has a length, the `Response` is made at the first chunk. A chunk that is the whole body is passed as
    // it is, and a shorter one begins a stream. Once the stream's buffer is full, `done` waits for the client's next
    // read.
    const isPart = this.#stream === undefined && chunk.length < this.#length
    if (isPart) this.#resolve(new Response(this.#openStream(), this.#head))
    const stream = this.#stream
    if (stream === undefined) this.#resolve(new Response(chunk, this.#head))
    else stream.enqueue(chunk)
    if (stream === undefined || stream.desiredSize! > 0) done()
    else this.#resume = done
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#removeAbortListener()
    if (error === null) this.#stream?.close()
    else this.#stream?.error(error)
    // Has no effect after the response has begun.
    this.#resolve(new Response(null, { status: error === null ? CLIENT_CLOSED : 500 }))
    done(error)
  }
}
