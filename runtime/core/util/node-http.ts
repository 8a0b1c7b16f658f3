/** `node:http`, and how the servers of the command line and the inspector listen. */
import { once } from 'node:events'
import type Http from 'node:http'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import { toErrorValue } from '#actors/codec/codec.ts'
import { SetupError } from '#actors/errors/errors.ts'
import { here } from '#actors/util/here.ts'

/** Loaded by `require`. An `import` reads all its exports, which loads undici and TLS: 80 ms of every start. */
export const http: typeof Http = createRequire(here)('node:http')

export const LOOPBACK = '127.0.0.1'
/** Names of this machine in a `Host` or `Origin` header. */
export const LOCAL_HOSTS: readonly string[] = ['localhost', LOOPBACK, '[::1]']

/**
 * @param explain makes the message from the system's error code
 * @throws SetupError `PortTaken`
 */
export async function listen(
  server: Http.Server,
  at: { readonly host: string; readonly port: number },
  explain: (code: string) => string,
): Promise<AddressInfo> {
  server.listen(at.port, at.host)
  await once(server, 'listening').catch(error => {
    const { code, message } = toErrorValue(error)
    throw new SetupError('PortTaken', explain(code ?? message), at, error)
  })
  return server.address() as AddressInfo
}

export function urlOf(host: string, port: number): string {
  return `http://${host.includes(':') ? `[${host}]` : host}:${port}`
}
