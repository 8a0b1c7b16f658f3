/**
 * What the HTTP handler needs of a request and a response. Node's own objects have all of it; fetch.ts provides it for web
 * requests.
 */
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http'
import type { Readable, Writable } from 'node:stream'

export interface HttpRequest extends Readable {
  readonly method?: string | undefined
  /** Path and query, without the mount path. */
  url?: string | undefined
  readonly headers: IncomingHttpHeaders
  /** Whether the client has sent all of the request. */
  readonly complete: boolean
  /** The web request that it was made from. */
  readonly original?: Request
}

export interface HttpResponse extends Writable {
  readonly headersSent: boolean
  writeHead(status: number, headers: OutgoingHttpHeaders): this
  /** A header that middleware has set before the handler. */
  getHeader(name: string): unknown
  /** Sets a header of the connection before `writeHead`. A web response has no connection. */
  setHeader?(name: 'connection', value: string): unknown
  /** Calls the listener once the connection has been idle for that long. A web response has no connection. */
  setTimeout?(ms: number, listener: () => void): unknown
}

/** Whether the rest of the body will not be read: the client has disconnected, or the body is far too large. */
export function isCutOff(request: HttpRequest): boolean {
  return request.destroyed && !request.complete
}

export type HttpHandler = (request: HttpRequest, response: HttpResponse) => void
