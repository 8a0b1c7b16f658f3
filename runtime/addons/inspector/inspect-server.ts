/**
 * The inspector's server: a list of actors at `/`, Stately's inspector in a frame at `/stately`, and the WebSocket for both and
 * for `createWebSocketReceiver`. With `?actor=order/o-1` they show that actor alone. It listens on
 * this machine only, unless configured otherwise.
 *
 * Any web page may try to open a WebSocket to this machine, so the origin is checked. Programs other than browsers send
 * none.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import { WebSocketServer } from 'ws'
import { SetupError } from '#actors/errors/errors.ts'
import { rootOf } from '#actors/model/address.ts'
import { http, LOCAL_HOSTS, LOOPBACK, listen, urlOf } from '#runtime/core/util/node-http.ts'
import type { InspectOptions } from '#runtime/hosts/inspector-options.ts'
import type { Inspector } from './inspector.ts'
import { type Page, pagesFor } from './page.ts'
import { SOCKET_OPTIONS } from './protocol.ts'

/** The port at which Stately's tools expect an inspected program. */
const PORT = 8080
const STATELY_URL = 'https://stately.ai/inspect'
/** The origins that a content security policy can name. */
const FRAME_ORIGIN = /^https?:\/\/[a-z0-9.-]+(:\d+)?$/
const FORBIDDEN = 'HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Length: 0\r\n\r\n'

export interface RunningInspector {
  /** URL of the page, `http://127.0.0.1:8080/`, or of the external inspector. */
  readonly url: string
  close(): void
}

/**
 * Starts the server.
 * @throws SetupError `InvalidDefinition` for an invalid `statelyUrl`, `PortTaken` when it cannot listen.
 */
export async function serveInspector(
  inspector: Inspector,
  { port = PORT, host = LOOPBACK, origins = [], statelyUrl = STATELY_URL }: InspectOptions,
  actorsMax: number,
): Promise<RunningInspector> {
  const pages = pagesFor(parseStatelyUrl(statelyUrl), actorsMax)
  const sockets = new WebSocketServer({ noServer: true, ...SOCKET_OPTIONS })
  const server = http.createServer((request, response) => servePage(pages, request, response))
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    // Node removes its own listener from an upgraded socket; without one, a client that is gone would end the process.
    socket.on('error', () => socket.destroy())
    if (!isAllowed(request, origins)) return void socket.end(FORBIDDEN)
    sockets.handleUpgrade(request, socket, head, viewer => {
      // The socket is closed after any error.
      viewer.on('error', () => viewer.terminate())
      viewer.on('message', data => inspector.relay(viewer, String(data)))
      const actor = new URLSearchParams(request.url?.split('?')[1]).get('actor')
      if (actor === null) inspector.join(viewer)
      else inspector.joinOne(viewer, rootOf(actor), sockets.clients.size)
    })
  })
  const bound = await listen(
    server,
    { host, port },
    code =>
      `the inspector cannot listen on ${host}:${port} (${code}): set inspect.port to another port, or to 0 for any free port`,
  )
  return {
    url: `${urlOf(bound.address, bound.port)}/`,
    close() {
      for (const viewer of sockets.clients) viewer.terminate()
      server.close()
      server.closeAllConnections()
    },
  }
}

function parseStatelyUrl(statelyUrl: string): URL {
  const url = URL.canParse(statelyUrl) ? new URL(statelyUrl) : undefined
  if (url !== undefined && FRAME_ORIGIN.test(url.origin)) return url
  throw new SetupError(
    'InvalidDefinition',
    `inspect.statelyUrl: expected an HTTP or HTTPS address with a host name, such as '${STATELY_URL}', found '${statelyUrl}'`,
    { statelyUrl },
  )
}

function servePage(
  pages: ReadonlyMap<string, Page>,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  const page = pages.get((request.url ?? '/').split('?', 1)[0]!)
  if (page === undefined || (request.method !== 'GET' && request.method !== 'HEAD')) {
    response.writeHead(404, { 'content-type': 'text/plain' }).end('not found: the pages are / and /stately\n')
    return
  }
  response
    .writeHead(200, {
      'content-type': 'text/html; charset=utf-8',
      'content-security-policy': page.policy,
      'referrer-policy': 'no-referrer',
      'cache-control': 'no-store',
    })
    .end(page.html)
}

/**
 * Returns whether a request may open the WebSocket. Programs that send no origin may, and so may pages from this
 * machine, from stately.ai, from a configured origin, and from this server when it is addressed by its IP address.
 */
function isAllowed({ headers }: IncomingMessage, origins: readonly string[]): boolean {
  const { origin, host } = headers
  if (origin === undefined || origins.includes(origin)) return true
  if (!URL.canParse(origin)) return false
  const { protocol, hostname } = new URL(origin)
  if (LOCAL_HOSTS.includes(hostname)) return true
  // A host name could be made to point to this machine after its page was loaded (DNS rebinding), an IP address could not.
  if (origin === `http://${host}` && isIP(hostname.replace(/[[\]]/g, '')) !== 0) return true
  return protocol === 'https:' && (hostname === 'stately.ai' || hostname.endsWith('.stately.ai'))
}
