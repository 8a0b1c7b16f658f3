/** Opens a connection to NATS over TCP or WebSocket, as the addresses say. */
import { readFile } from 'node:fs/promises'
import { connect, type NatsConnection, type NodeConnectionOptions, wsconnect } from '@nats-io/transport-node'
import { SetupError } from '#actors/errors/errors.ts'
import { messageOf } from './message-of.ts'
import { openWithOwnTransport } from './own-transport.ts'

const WEBSOCKET = /^wss?:\/\//

export function isWebSocket(address: string): boolean {
  return WEBSOCKET.test(address)
}

/**
 * @param givenHosts the hosts that the user has named, for the check of certificates
 * @throws SetupError `InvalidDefinition` for addresses of both kinds, `ClusterRefused` for a TLS file that cannot be read
 */
export async function dial(
  settings: NodeConnectionOptions,
  givenHosts?: readonly string[],
): Promise<NatsConnection> {
  const servers = [settings.servers ?? []].flat()
  if (!servers.some(isWebSocket)) return openWithOwnTransport(connect, settings, givenHosts)
  if (!servers.every(isWebSocket))
    throw new SetupError(
      'InvalidDefinition',
      `servers: expected either all or none of the addresses to be WebSockets, found ${servers.join(', ')}`,
    )
  const { tls, ...rest } = settings
  const plain = servers.find(address => address.startsWith('ws:'))
  if (tls && plain !== undefined)
    throw new SetupError('InvalidDefinition', `servers: expected wss:// because 'tls' is set, found ${plain}`)
  // The package `ws` is used because the WebSocket of Node.js takes no certificates.
  const { WebSocket } = await import('ws')
  const readFiles = () => Promise.all([tls?.caFile, tls?.certFile, tls?.keyFile].map(contentOf))
  let files = await readFiles()
  return openWithOwnTransport(wsconnect, {
    ...rest,
    // Servers behind a proxy advertise addresses that cannot be reached from here.
    ignoreClusterUpdates: true,
    wsFactory: async (url: string) => {
      // The files are read again for each dial, since they may have been renewed. If that fails, the last contents are
      // used.
      files = await readFiles().catch(() => files)
      const [ca, cert, key] = files
      const socket = new WebSocket(url, { ca, cert, key, perMessageDeflate: false })
      // The closing handshake would wait 30 s for a server that is frozen.
      socket.close = () => socket.terminate()
      // The NATS client removes its listener before the socket has closed.
      socket.on('error', () => {})
      return { socket, encrypted: url.startsWith('wss:') }
    },
  })
}

async function contentOf(path: string | undefined): Promise<Buffer | undefined> {
  if (path === undefined) return undefined
  return readFile(path).catch((error: unknown) => {
    throw new SetupError('ClusterRefused', `tls: cannot read ${path}: ${messageOf(error)}`, { path }, error)
  })
}
