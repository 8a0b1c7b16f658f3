/** The HTTP servers of the command line: that of `--http`, and the console's. */

import { once } from 'node:events'
import type { IncomingMessage, RequestListener } from 'node:http'
import { AccessError } from '#actors/errors/wire-error.ts'
import type { AccessOptions } from '#runtime/api/http/access.ts'
import { HttpRefusal, replyError } from '#runtime/api/http/replies.ts'
import { http, LOCAL_HOSTS, LOOPBACK, listen, urlOf } from '#runtime/core/util/node-http.ts'

/** How a server of the command line listens. */
export interface Listening {
  readonly host?: string | undefined
  /** Without tokens, the server accepts only requests that come directly from this machine. */
  readonly hasTokens: boolean
  readonly authorize: AccessOptions['authorize']
}

/** The headers that a proxy adds to the requests which it forwards. */
const PROXY_HEADER = /^(forwarded|via|x-forwarded-.+|x-real-ip)$/

/** The end of a message about a server that needs tokens. */
export const HOW_TO_SET_TOKENS =
  'set PERDURE_TOKENS to NAME:ROLE:SECRET, or pass a file of such lines with --tokens'

export const CONSOLE_PORT = 7373
const CONSOLE_PORTS_TRIED = 20

export interface HttpServer {
  readonly url: string
  /** Accepts no new connections; requests on open ones are still answered. */
  stopAccepting(): void
  /** Closes the remaining connections. */
  close(): Promise<void>
}

/**
 * Serves the console. Without a port, it takes the first free one from `CONSOLE_PORT` on, so that a restart finds the
 * same port again.
 * @throws SetupError `PortTaken`
 */
export async function serveConsole(
  listener: RequestListener,
  flag: string,
  port: number | undefined,
  listening: Listening,
): Promise<HttpServer> {
  if (port !== undefined) return serveLocally(listener, flag, port, listening)
  for (let tried = 0; tried < CONSOLE_PORTS_TRIED; tried++) {
    const server = await serveLocally(listener, flag, CONSOLE_PORT + tried, listening).catch(() => undefined)
    if (server !== undefined) return server
  }
  return serveLocally(listener, flag, 0, listening)
}

/**
 * Serves on a local port.
 * @param flag the option that names the port
 * @throws SetupError `PortTaken` when the port cannot be opened.
 */
export async function serveLocally(
  listener: RequestListener,
  flag: string,
  port: number,
  { host = LOOPBACK, hasTokens }: Listening,
): Promise<HttpServer> {
  const server = http.createServer((request, response) => {
    const refusal = hasTokens ? undefined : refusalOfStranger(request, host)
    if (refusal === undefined) listener(request, response)
    else replyError(request, response, refusal, () => {})
  })
  const bound = await listen(server, { host, port }, code => {
    const isOfHost = /^(EADDRNOTAVAIL|ENOTFOUND|EAI_AGAIN)$/.test(code)
    const advice = isOfHost
      ? '--host must be an address of this machine'
      : 'use another port, or 0 for a free one'
    return `${flag}: cannot listen on ${host}:${port} (${code}); ${advice}`
  })
  const closed = once(server, 'close')
  const stopAccepting = () => void server.close().closeIdleConnections()
  return {
    url: urlOf(host, bound.port),
    stopAccepting,
    close: async () => {
      if (server.listening) stopAccepting()
      server.closeAllConnections()
      await closed
    },
  }
}

/**
 * Returns the refusal of a request that may be a stranger's, although it has reached a local port. A proxy on this
 * machine forwards such requests. A web page can send them too, to 127.0.0.1 or to a host name that resolves to it.
 */
function refusalOfStranger(request: IncomingMessage, own: string): Error | undefined {
  const header = Object.keys(request.headers).find(name => PROXY_HEADER.test(name))
  if (header !== undefined)
    return new AccessError(
      'Forbidden',
      `the header '${header}' shows that a proxy has forwarded this request, so the server needs tokens: ${HOW_TO_SET_TOKENS}`,
    )
  if (isLocalRequest(request, own)) return undefined
  return new HttpRefusal(403, `expected a Host and an Origin of ${LOCAL_HOSTS.join(', ')}`, {
    hosts: LOCAL_HOSTS,
  })
}

function isLocalRequest({ headers: { host = '', origin } }: IncomingMessage, own: string): boolean {
  return isLocalOrigin(`http://${host}`, own) && (origin === undefined || isLocalOrigin(origin, own))
}

function isLocalOrigin(origin: string, own: string): boolean {
  return URL.canParse(origin) && [...LOCAL_HOSTS, own].includes(new URL(origin).hostname)
}
