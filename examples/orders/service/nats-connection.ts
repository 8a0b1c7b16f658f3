/** The service's own connection to NATS. It logs in, reconnects and notices a dead server as the runtime's does. */
import { readFileSync } from 'node:fs'
import {
  type Authenticator,
  type ConnectionOptions,
  connect,
  credsAuthenticator,
  type NatsConnection,
  wsconnect,
} from '@nats-io/transport-node'
import { connectWithFailover } from 'perdure/nats'

/** @param servers separated by commas; `user:password@` or `token@` may precede a host */
export async function connectNats(
  servers: string,
  credentialsFile: string | undefined,
): Promise<NatsConnection> {
  const parts = servers
    .split(',')
    .filter(server => server.trim() !== '')
    .map(server => /^([a-z]+:\/\/)?(?:(.*)@)?(.*)$/s.exec(server.trim())!)
  const addresses = parts.map(([, scheme = '', , host]) => `${scheme}${host}`)
  const isWebSocket = /^wss?:/.test(servers.trim())
  const open = isWebSocket ? wsconnect : connect
  try {
    const options: ConnectionOptions = {
      servers: addresses,
      name: 'orders',
      ...loginOf(parts.find(([, , login]) => login !== undefined)?.[2]),
      authenticator: credentialsFile === undefined ? undefined : rereading(credentialsFile),
      maxReconnectAttempts: -1,
      reconnectTimeWait: 100,
      // Credentials may expire shortly before they are renewed.
      ignoreAuthErrorAbort: true,
      pingInterval: 5_000,
      timeout: 5_000,
      noAsyncTraces: true,
      ignoreClusterUpdates: true,
    }
    const probe = await connectWithFailover(open, options)
    // Servers behind a proxy advertise addresses that cannot be reached from here.
    if (isWebSocket) return probe
    // Servers that refuse a login advertise each other, so without that probe the client would try them forever.
    await probe.close()
    const nats = await connectWithFailover(open, { ...options, ignoreClusterUpdates: false })
    // The client forgets the servers that were down at its start, which may be the only ones left later.
    const known = () => nats.getServers().map(({ listen }) => listen)
    const advertised = known()
    nats.setServers(addresses)
    nats.setServers([...new Set([...known(), ...advertised])])
    return nats
  } catch (error) {
    throw new Error(`cannot connect to NATS_URL (${addresses.join(', ')}): ${Object(error).message}`)
  }
}

function loginOf(login: string | undefined): Pick<ConnectionOptions, 'user' | 'pass' | 'token'> {
  if (login === undefined) return {}
  const [user, ...password] = login.split(':').map(decodeURIComponent)
  return password.length === 0 ? { token: user } : { user, pass: password.join(':') }
}

/** Reads the file for each login. It may be half written, and an error would close the connection for good. */
function rereading(file: string): Authenticator {
  let last = credsAuthenticator(readFileSync(file))
  return nonce => {
    try {
      const next = credsAuthenticator(readFileSync(file))
      const credentials = next(nonce)
      last = next
      return credentials
    } catch {
      return last(nonce)
    }
  }
}
