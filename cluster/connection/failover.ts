/**
 * How a connection leaves a server whose machine has died or is cut off. Such a server neither reads nor refuses
 * anything.
 * Only the types of the NATS library are imported here, since `perdure/nats` must not load it.
 */
import { lookup } from 'node:dns/promises'
import type { ConnectionOptions, NatsConnection, NatsConnectionImpl, Server } from '@nats-io/transport-node'

/** The timeout of a server's first dial, in terms of the last handshake, and its minimum. */
const FIRST_DIAL_HANDSHAKES = 3
const FIRST_DIAL_MS_MIN = 1_000
const DEFAULT_DIAL_MS = 20_000

/**
 * Opens a connection of your own to NATS, which leaves a dead server as Perdure's do: without waiting for unsent data,
 * and for another server first. A given `reconnectToServer` chooses only the first server.
 *
 * @example
 * const { connect } = await import('@nats-io/transport-node')
 * const nats = await connectWithFailover(connect, { servers: ['nats-1', 'nats-2'], pingInterval: 2_000 })
 */
export async function connectWithFailover<Options, Connection>(
  connect: (options: Options) => Promise<Connection>,
  options: Options,
): Promise<Connection> {
  const { reconnectToServer: chooseFirst, timeout = DEFAULT_DIAL_MS } = options as ConnectionOptions
  let redials: Redials | undefined
  const reconnectToServer: typeof chooseFirst = (pool, info) =>
    redials?.chooseFrom(pool) ?? chooseFirst?.(pool, info) ?? null
  const connection = await connect({ ...options, reconnectToServer })
  const nc = connection as NatsConnection
  redials = new Redials(nc, timeout)
  void followStatus(nc, redials)
  return connection
}

async function followStatus(nc: NatsConnection, redials: Redials): Promise<void> {
  for await (const { type } of nc.status()) {
    if (type === 'reconnect') redials.noteConnected()
    // The library would wait until all that it has written is sent, which takes until TCP gives up.
    if (type === 'staleConnection' || type === 'forceReconnect') internalsOf(nc).closeSocket()
  }
}

/** What the library has no public way to do. With a version that lacks these parts, nothing happens. */
function internalsOf(nc: NatsConnection): { closeSocket(): void; setDialTimeout(ms: number): void } {
  const { protocol, options = {} } = nc as Partial<NatsConnectionImpl>
  return {
    closeSocket: () => void protocol?.transport?.close?.(new Error('the server was given up')),
    setDialTimeout: timeout => void Object.assign(options, { timeout }),
  }
}

/** Dials all servers in rounds, the least recently used first. The first round gives each of them little time. */
class Redials {
  readonly #nc: NatsConnection
  readonly #dialMs: number
  #firstDialMs = 0
  /** A server is listed both by its name and by the address that it advertises, so names are resolved. */
  readonly #addressesByName = new Map<string, readonly string[]>()
  /** The addresses of listed servers that were used or have failed, the latest last. */
  #used: readonly string[] = []
  /** The server that was connected last, and the address that it advertises. */
  #connected: { readonly listen: string; readonly advertised: readonly string[] } | undefined
  #dialedInRound: Server[] = []
  #isFirstRound = true

  constructor(nc: NatsConnection, dialMs: number) {
    this.#nc = nc
    this.#dialMs = dialMs
    this.noteConnected()
  }

  noteConnected(): void {
    const listen = this.#nc.getServer()
    const dialedAt = this.#nc.getServers().find(server => server.listen === listen)?.lastConnect ?? 0
    const handshakeMs = Date.now() - dialedAt
    this.#firstDialMs = Math.min(
      this.#dialMs,
      Math.max(FIRST_DIAL_MS_MIN, FIRST_DIAL_HANDSHAKES * handshakeMs),
    )
    this.#dialedInRound = []
    this.#isFirstRound = true
    this.#connected = { listen, advertised: this.#nc.info?.connect_urls?.slice(0, 1) ?? [] }
    void this.#resolveNames()
  }

  /**
   * One at a time, since a lookup may block a thread that files need too. A name that fails keeps its last addresses.
   */
  async #resolveNames(): Promise<void> {
    for (const { listen, hostname, port } of this.#nc.getServers()) {
      if (this.#nc.isClosed()) return
      const found = await lookup(hostname, { all: true }).catch(() => [])
      const addresses = found.map(({ address }) => `${address}:${port}`)
      if (addresses.length > 0) this.#addressesByName.set(listen, addresses)
    }
  }

  chooseFrom(pool: readonly Server[]): Server | null {
    const failed = this.#dialedInRound.at(-1)
    if (failed !== undefined) this.#noteUsed(this.#addressesOf(failed))
    // A name may stand for several servers, so the advertised address comes last.
    else if (this.#connected !== undefined)
      this.#noteUsed([...this.#addressesOf(this.#connected), ...this.#connected.advertised])
    const left = pool.filter(({ listen }) => !this.#dialedInRound.some(dialed => dialed.listen === listen))
    if (left.length === 0) {
      this.#dialedInRound = []
      this.#isFirstRound = false
    }
    const [next] = (left.length > 0 ? left : pool).toSorted((a, b) => this.#lastUseOf(a) - this.#lastUseOf(b))
    if (next === undefined) return null
    this.#dialedInRound.push(next)
    internalsOf(this.#nc).setDialTimeout(this.#isFirstRound ? this.#firstDialMs : this.#dialMs)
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

  #addressesOf({ listen }: Pick<Server, 'listen'>): readonly string[] {
    return [listen, ...(this.#addressesByName.get(listen) ?? [])]
  }
}
