/**
 * The HTTP API of a runtime on a local port, for `perdure run --http`. It has no authentication: every process on this
 * machine can use it. A service with users mounts `runtime.handler` behind its own authentication.
 *
 * Web pages can also send requests to 127.0.0.1, directly or through a host name that resolves to it. Therefore requests
 * with another host or origin are refused.
 */
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { toErrorValue } from '../../actors/codec.js'
import { SetupError } from '../../actors/errors.js'
import { HttpRefusal } from '../api/http/refusal.js'
import { replyError } from '../api/http/replies.js'
import { http } from '../api/node-http.js'
import type { Runtime } from '../client/types.js'

const HOST = '127.0.0.1'
/** Names of this machine in a `Host` or `Origin` header. */
const HERE: readonly string[] = ['localhost', HOST, '[::1]']

export interface HttpDoor {
  readonly url: string
  /** Accepts no new connections; requests on open ones are still answered. */
  retire(): void
  /** Closes the remaining connections, after the runtime has stopped. */
  close(): Promise<void>
}

/** @throws SetupError `PortTaken` when the port cannot be opened. */
export async function startHttpServer(
  runtime: Runtime,
  port: number,
  withMetrics: boolean,
): Promise<HttpDoor> {
  const server = http.createServer((request, response) => {
    if (!isFromHere(request)) {
      const refusal = new HttpRefusal(403, `expected a Host and an Origin of ${HERE.join(', ')}`, {
        hosts: HERE,
      })
      return replyError(request, response, refusal, () => {})
    }
    if (!withMetrics || request.url !== '/metrics') return runtime.handler(request, response)
    runtime.metrics().then(
      text =>
        response.writeHead(200, { 'content-type': 'text/plain; version=0.0.4; charset=utf-8' }).end(text),
      error =>
        response.writeHead(503, { 'content-type': 'text/plain' }).end(`${toErrorValue(error).message}\n`),
    )
  })
  server.listen(port, HOST)
  try {
    await once(server, 'listening')
  } catch (error) {
    throw new SetupError(
      'PortTaken',
      `--http: cannot listen on ${HOST}:${port} (${toErrorValue(error).code}); give another port, or 0 for a free one`,
      { port },
      error,
    )
  }
  const { port: given } = server.address() as AddressInfo
  const closed = once(server, 'close')
  return {
    url: `http://${HOST}:${given}`,
    retire: () => {
      server.close()
      server.closeIdleConnections()
    },
    close: async () => {
      server.closeAllConnections()
      await closed
    },
  }
}

function isFromHere({ headers: { host = '', origin } }: IncomingMessage): boolean {
  return isHere(`http://${host}`) && (origin === undefined || isHere(origin))
}

function isHere(origin: string): boolean {
  return URL.canParse(origin) && HERE.includes(new URL(origin).hostname)
}
