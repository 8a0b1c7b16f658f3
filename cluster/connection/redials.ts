/**
 * Chooses the server that a connection dials next. A dial of a silent address takes the library's whole timeout, so the
 * order matters. Only the types of the NATS library are imported here, since `perdure/nats` must not load it.
 */
import { lookup } from 'node:dns/promises'
import { createConnection, type Socket } from 'node:net'
import type { NatsConnection, Server } from '@nats-io/transport-node'

/**
 * A probe opens a socket to find out whether a server is alive. Its timeout is this many times the duration of the last
 * handshake, within the two bounds below.
 */
const PROBE_HANDSHAKES = 3
const PROBE_MS_MIN = 1_000
const PROBE_MS_MAX = 5_000

/**
 * Dials all servers in rounds, the least recently used first.
 *
 * Servers behind a load balancer advertise their own addresses, which a firewall may hide. So a connection that has
 * come through a balancer leaves an advertised address out of its rounds until that address has answered a probe.
 */
export class Redials {
  readonly #nc: NatsConnection
  readonly #handshakeFirst: boolean
  #probeMs = PROBE_MS_MIN
  #isProbing = false
  /** The server that has just answered a probe. */
  #probed: Server | undefined
  /** A server is listed both by its name and by the address that it advertises, so names are resolved. */
  readonly #addressesByName = new Map<string, readonly string[]>()
  /** The addresses of listed servers that were used or have failed, the latest last. */
  #used: readonly string[] = []
  /** The server that was connected last, and the address that it advertises. */
  #connected: { readonly listen: string; readonly advertised: readonly string[] } | undefined
  /** The servers that were dialed in the current round, all in vain so far. It is empty while there is a connection. */
  #dialedInRound: Server[] = []
  /** The addresses that servers have advertised, and whether each is known to be reachable from here. */
  readonly #advertised = new Map<string, 'unproven' | 'probing' | 'reachable'>()
  readonly #probeSockets = new Set<Socket>()

  constructor(nc: NatsConnection, { handshakeFirst }: { readonly handshakeFirst: boolean }) {
    this.#nc = nc
    this.#handshakeFirst = handshakeFirst
    this.noteConnected()
  }

  /** Ends the probes, because a socket that is still connecting keeps the process alive, in spite of `unref`. */
  noteClosed(): void {
    for (const socket of this.#probeSockets) socket.destroy()
  }

  noteConnected(): void {
    const listen = this.#nc.getServer()
    const dialedAt = this.#nc.getServers().find(server => server.listen === listen)?.lastConnect ?? 0
    const handshakeMs = Date.now() - dialedAt
    this.#probeMs = Math.min(PROBE_MS_MAX, Math.max(PROBE_MS_MIN, PROBE_HANDSHAKES * handshakeMs))
    this.#dialedInRound = []
    // A server lists the addresses of its whole cluster in `connect_urls`, beginning with its own.
    this.#connected = { listen, advertised: this.#nc.info?.connect_urls?.slice(0, 1) ?? [] }
    this.#readAdvertised()
    void this.#resolveNames().then(() => this.#probeHiddenServers())
  }

  /** To be called when the server has sent a new list of the cluster's addresses. */
  noteAdvertised(): void {
    if (this.#readAdvertised()) this.#probeHiddenServers()
  }

  /** Returns whether an address is new. */
  #readAdvertised(): boolean {
    const added = this.#nc.info?.connect_urls?.filter(listen => !this.#advertised.has(listen)) ?? []
    for (const listen of added) this.#advertised.set(listen, 'unproven')
    return added.length > 0
  }

  /**
   * Looks up the addresses of the listed servers. It resolves one name at a time, since a lookup may block a thread
   * that files need too. A name that cannot be resolved keeps its last addresses.
   */
  async #resolveNames(): Promise<void> {
    for (const { listen, hostname, port } of this.#nc.getServers()) {
      if (this.#nc.isClosed()) return
      const found = await lookup(hostname, { all: true }).catch(() => [])
      const addresses = found.map(({ address }) => `${address}:${port}`)
      if (addresses.length > 0) this.#addressesByName.set(listen, addresses)
    }
  }

  /** Reconnects, after probing the other servers for one that is alive, which is then dialed first. */
  async leave(): Promise<void> {
    if (this.#isProbing) return
    const connected = this.#connected
    const skipped = this.#connectedAddresses()
    for (const server of this.#inDialOrder(this.#withoutHidden(this.#nc.getServers()))) {
      const addresses = this.#addressesOf(server)
      if (addresses.some(address => skipped.includes(address))) continue
      this.#isProbing = true
      const isAlive = await this.#probe(server, this.#probeMs)
      this.#isProbing = false
      // The connection was lost or replaced during the probe, so there is no server to leave any more.
      if (this.#connected !== connected || this.#dialedInRound.length > 0 || this.#nc.isClosed()) return
      if (isAlive) {
        this.#probed = server
        break
      }
      this.#noteUsed(addresses)
      skipped.push(...addresses)
    }
    await this.#nc.reconnect()
  }

  /** Returns the server to dial next. The NATS library calls it before each dial. */
  chooseFrom(listed: readonly Server[]): Server | null {
    const pool = this.#withoutHidden(listed)
    // If this round has had a dial, that dial has failed, or the library would not ask again. Otherwise the connected
    // server has just been lost. The failed or lost server moves to the end of the dial order.
    const failed = this.#dialedInRound.at(-1)
    this.#noteUsed(failed === undefined ? this.#connectedAddresses() : this.#addressesOf(failed))
    const left = pool.filter(({ listen }) => !this.#dialedInRound.some(dialed => dialed.listen === listen))
    // Every server was dialed, so a new round begins.
    if (left.length === 0) {
      this.#dialedInRound = []
      // The balancer may have failed, and a server that was down at its last probe may be back.
      this.#probeHiddenServers()
    }
    const probed = pool.find(({ listen }) => listen === this.#probed?.listen)
    this.#probed = undefined
    const next = probed ?? this.#inDialOrder(left.length > 0 ? left : pool)[0]
    if (next === undefined) return null
    this.#dialedInRound.push(next)
    return next
  }

  /**
   * Behind a balancer, leaves out the hidden servers, which are advertised addresses that have not answered a probe. An
   * address that no server advertises, such as the balancer's, always stays.
   */
  #withoutHidden(servers: readonly Server[]): readonly Server[] {
    if (!this.#isBehindBalancer()) return servers
    return servers.filter(({ listen }) => (this.#advertised.get(listen) ?? 'reachable') === 'reachable')
  }

  /** Whether the last connection was made to an address that no server advertises. */
  #isBehindBalancer(): boolean {
    const dialed = this.#connected === undefined ? [] : this.#addressesOf(this.#connected)
    const advertised = [...this.#advertised.keys()].flatMap(listen => this.#addressesOf({ listen }))
    return !dialed.some(address => advertised.includes(address))
  }

  #probeHiddenServers(): void {
    if (this.#nc.isClosed() || !this.#isBehindBalancer()) return
    for (const server of this.#nc.getServers()) {
      if (this.#advertised.get(server.listen) !== 'unproven') continue
      this.#advertised.set(server.listen, 'probing')
      void this.#probe(server, PROBE_MS_MAX).then(isAlive =>
        this.#advertised.set(server.listen, isAlive ? 'reachable' : 'unproven'),
      )
    }
  }

  /** Whether the server greets a new socket. A frozen one only accepts it. */
  #probe({ hostname, port, src }: Server, timeout: number): Promise<boolean> {
    return new Promise(resolve => {
      const socket = createConnection({ host: hostname, port, timeout }).unref()
      this.#probeSockets.add(socket)
      const finish = (isAlive: boolean) => (): void => {
        this.#probeSockets.delete(socket)
        socket.destroy()
        resolve(isAlive)
      }
      // Over WebSocket, and with `handshake_first`, the server does not speak first, but it answers a hang-up with its
      // own. So does a proxy in front of a dead server, whose dial then takes the whole timeout.
      if (this.#handshakeFirst || /^wss?:/.test(src)) socket.end().on('end', finish(true))
      socket.on('data', finish(true))
      for (const event of ['error', 'timeout', 'close']) socket.on(event, finish(false))
    })
  }

  #inDialOrder(servers: readonly Server[]): Server[] {
    return servers.toSorted((a, b) => this.#lastUseOf(a) - this.#lastUseOf(b))
  }

  /**
   * Returns all addresses of the server that was connected last. A name may stand for several servers, so the address
   * that the server advertises comes last.
   */
  #connectedAddresses(): string[] {
    const connected = this.#connected
    return connected === undefined ? [] : [...this.#addressesOf(connected), ...connected.advertised]
  }

  #noteUsed(addresses: readonly string[]): void {
    const listed = this.#nc.getServers().flatMap(server => this.#addressesOf(server))
    const earlier = this.#used.filter(address => listed.includes(address) && !addresses.includes(address))
    this.#used = [...earlier, ...addresses]
  }

  /**
   * Returns the server's rank in `#used`. That is -1 for a server that was never used, which is therefore dialed first.
   */
  #lastUseOf(server: Server): number {
    return this.#used.findLastIndex(address => this.#addressesOf(server).includes(address))
  }

  #addressesOf({ listen }: Pick<Server, 'listen'>): readonly string[] {
    return [listen, ...(this.#addressesByName.get(listen) ?? [])]
  }
}
