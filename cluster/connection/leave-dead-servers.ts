/**
 * How a connection leaves a server whose machine has died or is cut off. Such a server neither reads nor refuses anything.
 *
 * The NATS library has no public way to close a full socket, or to change the timeout of a dial. Only its types are
 * imported here, since `perdure/nats` must not load it.
 */
import { lookup } from 'node:dns/promises'
import { Socket } from 'node:net'
import type { NatsConnectionImpl, Server } from '@nats-io/transport-node'

/** The timeout of a server's first dial, in terms of the last handshake, and its minimum. */
const FIRST_DIAL_HANDSHAKES = 3
const FIRST_DIAL_MS_MIN = 1_000
const DEFAULT_DIAL_MS = 20_000

/**
 * Makes your own connection to NATS leave a dead server as Perdure's do: without waiting for unsent data, and to
 * another server first. Call it right after `connect` of `@nats-io/transport-node` 3.4. It replaces `reconnectToServer`.
 *
 * @example
 * const { connect } = await import('@nats-io/transport-node')
 * leaveDeadServers(await connect({ servers: ['nats-1', 'nats-2'], pingInterval: 2_000 }))
 */
export function leaveDeadServers(connection: { reconnect(): Promise<void> }): void {
  const nc = connection as NatsConnectionImpl
  void followStatus(nc, new Redials(nc))
}

async function followStatus(nc: NatsConnectionImpl, redials: Redials): Promise<void> {
  for await (const { type } of nc.status()) {
    if (type === 'reconnect') redials.noteConnected()
    // The library would wait until all that it has written is sent, which takes until TCP gives up.
    if (type === 'staleConnection' || type === 'forceReconnect')
      void nc.protocol.transport.close(new Error('the server was given up'))
  }
}

/** Dials all servers in rounds, the least recently used first. The first round gives each of them little time. */
class Redials {
  readonly #nc: NatsConnectionImpl
  readonly #dialMs: number
  #firstDialMs = 0
  /** A server is listed both by its name and by the address that it advertises, so names are resolved. */
  readonly #addressesByName = new Map<string, readonly string[]>()
  /** The addresses of listed servers that were used or have failed, the latest last. */
  #used: readonly string[] = []
  #dialedInRound: Server[] = []
  #isFirstRound = true

  constructor(nc: NatsConnectionImpl) {
    const { options } = nc.protocol
    this.#nc = nc
    this.#dialMs = options.timeout ?? DEFAULT_DIAL_MS
    this.noteConnected()
    options.reconnectToServer = pool => this.#chooseFrom(pool)
  }

  noteConnected(): void {
    const { server, transport } = this.#nc.protocol
    const handshakeMs = Date.now() - server.lastConnect
    this.#firstDialMs = Math.min(
      this.#dialMs,
      Math.max(FIRST_DIAL_MS_MIN, FIRST_DIAL_HANDSHAKES * handshakeMs),
    )
    this.#dialedInRound = []
    this.#isFirstRound = true
    const socket: unknown = Reflect.get(transport, 'socket')
    // Over WebSocket no advertised addresses are used.
    if (!(socket instanceof Socket)) return this.#noteUsed([server.listen])
    this.#noteUsed([server.listen, `${socket.remoteAddress}:${server.port}`])
    void this.#resolveNames()
  }

  /** One at a time, since a lookup may block a thread that files need too. A name that fails keeps its last addresses. */
  async #resolveNames(): Promise<void> {
    for (const { listen, hostname, port } of this.#nc.getServers()) {
      if (this.#nc.isClosed()) return
      const found = await lookup(hostname, { all: true }).catch(() => [])
      const addresses = found.map(({ address }) => `${address}:${port}`)
      if (addresses.length > 0) this.#addressesByName.set(listen, addresses)
    }
  }

  #chooseFrom(pool: readonly Server[]): Server | null {
    const failed = this.#dialedInRound.at(-1)
    if (failed !== undefined) this.#noteUsed(this.#addressesOf(failed))
    const left = pool.filter(({ listen }) => !this.#dialedInRound.some(dialed => dialed.listen === listen))
    if (left.length === 0) {
      this.#dialedInRound = []
      this.#isFirstRound = false
    }
    const [next] = (left.length > 0 ? left : pool).toSorted((a, b) => this.#lastUseOf(a) - this.#lastUseOf(b))
    if (next === undefined) return null
    this.#dialedInRound.push(next)
    this.#nc.protocol.options.timeout = this.#isFirstRound ? this.#firstDialMs : this.#dialMs
    return next
  }

  #noteUsed(addresses: readonly string[]): void {
    const listed = this.#nc.getServers().flatMap(server => this.#addressesOf(server))
    const earlier = this.#used.filter(address => listed.includes(address) && !addresses.includes(address))
    this.#used = [...earlier, ...addresses]
  }

  #lastUseOf(server: Server): number {
    return this.#used.findLastIndex(address => this.#addressesOf(server).includes(address))
  }

  #addressesOf({ listen }: Server): readonly string[] {
    return [listen, ...(this.#addressesByName.get(listen) ?? [])]
  }
}
