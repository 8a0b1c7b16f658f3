/**
 * A TCP proxy in this process that injects network faults. The process under test connects to the proxy instead of the
 * server. Partitions, delays and healing resolve after a probe through the link has observed their effect.
 *
 * A partition drops and refuses nothing: bytes are held until it heals, as TCP would retransmit them. `cut` acts like a
 * middlebox that loses its connection state.
 */
import { connect, createServer, type Server, type Socket } from 'node:net'
import { freePort } from '#runtime/tools/testing/nats-server/start-server.ts'
import { TIMEOUT_MS } from '../timeouts.ts'
import { Lane } from './lane.ts'

const silenceMs = 50

export class Link {
  /** Bytes forwarded so far. */
  readonly bytes = { toServer: 0, toClient: 0 }
  readonly #server: Server
  readonly #port: number
  readonly #target: number
  readonly #lanes = new Set<Lane>()
  readonly #sockets = new Set<Socket>()
  readonly #clients = new Set<Socket>()
  readonly #waiting = new Set<Socket>()
  #parted = false
  #refuses = false
  #delayMs = 0

  private constructor(server: Server, port: number, target: number) {
    this.#server = server
    this.#port = port
    this.#target = target
    server.on('connection', socket => this.#arrive(socket))
  }

  static async to(target: number): Promise<Link> {
    for (;;) {
      const port = await freePort()
      const server = createServer({ pauseOnConnect: true })
      const listening = await new Promise<boolean>((resolve, reject) => {
        server.once('error', (error: NodeJS.ErrnoException) =>
          error.code === 'EADDRINUSE' ? resolve(false) : reject(error),
        )
        server.listen(port, '127.0.0.1', () => resolve(true))
      })
      if (listening) return new Link(server, port, target)
    }
  }

  get port(): number {
    return this.#port
  }

  get url(): string {
    return `nats://127.0.0.1:${this.#port}`
  }

  /** Connections that are open now. */
  get connections(): number {
    return this.#clients.size
  }

  /** Blocks all traffic in both directions. */
  async partition(): Promise<void> {
    this.#parted = true
    this.#flow()
    if (await this.#answers(silenceMs))
      throw new Error(`bytes came through the partitioned link ${this.#port}`)
  }

  /** Resets all open connections and every new one, as if no server were listening. */
  async refuse(): Promise<void> {
    this.#refuses = true
    await this.cut()
  }

  async heal(): Promise<void> {
    this.#parted = false
    this.#refuses = false
    this.#flow()
    for (const client of this.#waiting) this.#join(client)
    this.#waiting.clear()
    await this.#answers(TIMEOUT_MS)
  }

  /** Delays all further traffic by `delayMs` in each direction. */
  async slow(delayMs: number): Promise<void> {
    this.#delayMs = delayMs
    this.#flow()
    const begun = performance.now()
    const answered = await this.#answers(TIMEOUT_MS + delayMs)
    const tookMs = performance.now() - begun
    if (answered && tookMs < delayMs - 1)
      throw new Error(`the link ${this.#port} took ${tookMs} ms, expected at least ${delayMs}`)
  }

  /** Resets all open connections on both sides. New connections still work. */
  async cut(): Promise<void> {
    const sockets = [...this.#sockets]
    const closed = sockets.map(socket => new Promise(resolve => socket.once('close', resolve)))
    // A socket that is shutting down refuses a reset, and then never closes.
    for (const socket of sockets)
      if (socket.writableEnded || socket.connecting) socket.destroy()
      else socket.resetAndDestroy()
    await Promise.all(closed)
  }

  /** Resets the oldest connection, and leaves the others open. New ones are refused until the returned function is called. */
  dropOldest(): () => void {
    const [oldest] = this.#clients
    this.#refuses = true
    oldest?.resetAndDestroy()
    return () => {
      this.#refuses = false
    }
  }

  async close(): Promise<void> {
    const closed = new Promise(resolve => this.#server.close(resolve))
    await this.cut()
    await closed
  }

  /** During a partition a new connection waits, and the server does not see it. */
  #arrive(client: Socket): void {
    if (this.#refuses) return void client.on('error', () => {}).resetAndDestroy()
    this.#clients.add(client)
    this.#keep(client, () => {
      this.#clients.delete(client)
      this.#waiting.delete(client)
    })
    if (this.#parted) this.#waiting.add(client)
    else this.#join(client)
  }

  #join(client: Socket): void {
    const server = connect({ port: this.#target, host: '127.0.0.1' })
    const lanes = [
      new Lane(client, server, bytes => {
        this.bytes.toServer += bytes
      }),
      new Lane(server, client, bytes => {
        this.bytes.toClient += bytes
      }),
    ]
    for (const lane of lanes) {
      lane.flow(!this.#parted, this.#delayMs)
      this.#lanes.add(lane)
    }
    this.#keep(server, () => {
      for (const lane of lanes) this.#lanes.delete(lane)
    })
  }

  #keep(socket: Socket, whenClosed: () => void): void {
    socket.setNoDelay(true)
    this.#sockets.add(socket)
    socket.on('error', () => {})
    socket.once('close', () => {
      this.#sockets.delete(socket)
      whenClosed()
    })
  }

  #flow(): void {
    for (const lane of this.#lanes) lane.flow(!this.#parted, this.#delayMs)
  }

  /** Whether a new connection receives any data in time; a nats-server sends its INFO at once. False if it is refused. */
  #answers(withinMs: number): Promise<boolean> {
    return new Promise(resolve => {
      const probe = connect({ port: this.#port, host: '127.0.0.1' })
      const end = (answered: boolean) => {
        clearTimeout(timer)
        probe.destroy()
        resolve(answered)
      }
      const timer = setTimeout(() => end(false), withinMs)
      probe.once('data', () => end(true))
      probe.once('error', () => end(false)).once('close', () => end(false))
    })
  }
}

/** A link to the server at a URL like `nats://127.0.0.1:4222`. */
export async function between(serverUrl: string): Promise<Link> {
  return await Link.to(Number(new URL(serverUrl).port))
}
