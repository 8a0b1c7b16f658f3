/**
 * HTTP over the control socket of a data directory, and the errors of such a connection.
 *
 * Invariants: the socket is looked up again for each connection, so a restarted runtime is found; a failure of the connection is an
 * `Unavailable` that says whether the request may have arrived.
 */
import type { Agent, ClientRequest, IncomingHttpHeaders, IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { OverloadedError, TooLargeError, UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { onAbort } from '#actors/util/listeners.ts'
import { http } from '#runtime/core/util/node-http.ts'
import { findControl, otherHost, runningHolder } from './socket-path.ts'

export interface WireRequest {
  readonly method: string
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body?: Uint8Array
  /** Limit for the complete response. */
  readonly replyMsMax?: number
  /** Default: `limits.remoteReplyBytesMax`. */
  readonly replyBytesMax?: number
  readonly signal?: AbortSignal
}

export interface WireReply {
  readonly status: number
  readonly type: string
  readonly body: Uint8Array
  /** The header `Content-Length`, for `HEAD`. */
  readonly length?: number
}

export interface WireStream {
  readonly status: number
  readonly type: string
  readonly chunks: AsyncIterable<Uint8Array>
  readonly close: () => void
}

export interface Tunnel {
  readonly socket: Socket
  readonly headers: IncomingHttpHeaders
}

export class ControlConnection {
  readonly #directory: string
  readonly #clock: Clock
  readonly #limits: Limits
  readonly #agent: Agent
  /** Streams have connections of their own, so that requests need not wait for them. */
  readonly #streams = new Set<() => void>()
  readonly #requests = new Set<ClientRequest>()
  #closed = false

  constructor(directory: string, clock: Clock, limits: Limits) {
    this.#directory = directory
    this.#clock = clock
    this.#limits = limits
    this.#agent = new http.Agent({
      keepAlive: true,
      maxSockets: limits.remoteConnectionsMax,
      maxFreeSockets: limits.remoteConnectionsMax,
    })
  }

  /** @throws NotRunningError, ConnectionLostError, SilentError, TooLargeError; the signal's reason. */
  request(wire: WireRequest): Promise<WireReply> {
    const { replyMsMax = this.#limits.remoteReplyMsMax } = wire
    const { remoteConnectionsMax, remoteRequestsMax } = this.#limits
    return new Promise((resolve, reject) => {
      if (this.#requests.size >= remoteConnectionsMax + remoteRequestsMax)
        throw new OverloadedError('the requests of this client', this.#requests.size)
      const outgoing = this.#open(wire, this.#agent, reject)
      this.#track(outgoing, replyMsMax)
      outgoing.once('response', incoming => {
        this.readAll(this.#chunks(incoming), wire.replyBytesMax).then(
          body =>
            resolve({
              status: incoming.statusCode ?? 0,
              type: typeOf(incoming),
              body,
              length: Number(incoming.headers['content-length']),
            }),
          error => reject(wire.signal?.aborted === true ? wire.signal.reason : error),
        )
      })
      outgoing.end(wire.body)
    })
  }

  /** Resolves when the runtime begins to respond. @throws as `request`, and OverloadedError */
  stream(wire: WireRequest): Promise<WireStream> {
    return new Promise((resolve, reject) => {
      if (this.#streams.size >= 2 * this.#limits.remoteStreamsMax)
        throw new OverloadedError('the streams of this client', this.#streams.size)
      const outgoing = this.#open(wire, false, reject)
      const { remoteReplyMsMax } = this.#limits
      const cancel = this.#clock.after(remoteReplyMsMax, () =>
        outgoing.destroy(new SilentError(this.#directory, remoteReplyMsMax)),
      )
      const close = () => void outgoing.destroy()
      this.#streams.add(close)
      outgoing.once('close', () => {
        cancel()
        this.#streams.delete(close)
      })
      outgoing.once('response', incoming => {
        cancel()
        const status = incoming.statusCode ?? 0
        resolve({ status, type: typeOf(incoming), chunks: this.#chunks(incoming), close })
      })
      outgoing.end(wire.body)
    })
  }

  /**
   * Opens a connection for another protocol.
   * @throws NotRunningError, SilentError; ConnectionLostError if the runtime refuses, as it does while it stops
   */
  tunnel(target: string): Promise<Tunnel> {
    return new Promise((resolve, reject) => {
      const outgoing = this.#open({ method: 'CONNECT', path: target, headers: {} }, false, reject)
      this.#track(outgoing, this.#limits.remoteReplyMsMax)
      outgoing.once('connect', ({ statusCode, headers }, socket) => {
        const close = () => void socket.destroy()
        this.#streams.add(close)
        socket.once('close', () => this.#streams.delete(close))
        if (statusCode === 200) return resolve({ socket, headers })
        close()
        reject(new ConnectionLostError(this.#directory))
      })
      outgoing.end()
    })
  }

  /** Counts a request until it closes, and ends it if that takes longer than `replyMsMax`. */
  #track(outgoing: ClientRequest, replyMsMax: number): void {
    const cancel = this.#clock.after(replyMsMax, () =>
      outgoing.destroy(new SilentError(this.#directory, replyMsMax)),
    )
    this.#requests.add(outgoing)
    outgoing.once('close', () => {
      this.#requests.delete(outgoing)
      cancel()
    })
  }

  /** Ends every request and stream. */
  close(): void {
    this.#closed = true
    for (const close of [...this.#streams]) close()
    for (const outgoing of [...this.#requests]) outgoing.destroy()
    this.#agent.destroy()
  }

  /**
   * Begins a request, which the caller must end. If the request fails later, this calls `reject`.
   * @param agent the pool of connections, or false for a connection that only this request uses
   * @throws NotRunningError; the signal's reason
   */
  #open(wire: WireRequest, agent: Agent | false, reject: (error: unknown) => void): ClientRequest {
    const { method, path, headers, body, signal } = wire
    signal?.throwIfAborted()
    const socketPath = this.#closed ? undefined : findControl(this.#directory)
    if (socketPath === undefined) throw this.#notRunning()
    const length = body === undefined ? {} : { 'content-length': String(body.length) }
    const outgoing = http.request({
      socketPath,
      method,
      path,
      headers: { host: 'perdure', ...headers, ...length },
      agent,
    })
    if (signal !== undefined)
      outgoing.once(
        'close',
        onAbort(signal, () => outgoing.destroy(signal.reason)),
      )
    outgoing.on('error', error => reject(signal?.aborted === true ? signal.reason : this.#translated(error)))
    return outgoing
  }

  /** The complete response. @throws TooLargeError */
  async readAll(
    chunks: AsyncIterable<Uint8Array>,
    bytesMax = this.#limits.remoteReplyBytesMax,
  ): Promise<Uint8Array> {
    const read: Uint8Array[] = []
    let bytes = 0
    for await (const chunk of chunks) {
      bytes += chunk.length
      if (bytes > bytesMax)
        throw new TooLargeError(this.#directory, 'the response of its runtime', bytes, bytesMax)
      read.push(chunk)
    }
    return Buffer.concat(read)
  }

  async *#chunks(incoming: IncomingMessage): AsyncGenerator<Uint8Array> {
    try {
      for await (const chunk of incoming) yield chunk as Uint8Array
    } catch (error) {
      throw this.#translated(error)
    }
  }

  /** Returns the error for a directory without a control socket, with what is known of the directory's owner. */
  #notRunning(): NotRunningError {
    const host = this.#closed ? undefined : otherHost(this.#directory)
    if (host !== undefined)
      return new NotRunningError(
        this.#directory,
        `it was last opened on ${host}`,
        'If the runtime still runs there, connect from that host or use its HTTP API',
      )
    const holder = this.#closed ? undefined : runningHolder(this.#directory)
    return holder === undefined
      ? new NotRunningError(this.#directory)
      : new NoSocketError(this.#directory, holder.pid)
  }

  /** Turns an error of the socket into one for the caller. */
  #translated(error: unknown): unknown {
    const { code } = error as { code?: unknown }
    if (code === 'ENOENT' || code === 'ECONNREFUSED' || code === 'ENOTSOCK')
      return new NotRunningError(this.#directory)
    if (code === 'EAGAIN')
      return new NotRunningError(this.#directory, 'its backlog of connections is full', 'Try again')
    if (code === 'ECONNRESET' || code === 'EPIPE' || code === 'ERR_STREAM_PREMATURE_CLOSE')
      return new ConnectionLostError(this.#directory)
    if (code === 'EACCES' || code === 'EPERM')
      return new NotRunningError(this.#directory, 'its control socket belongs to another user')
    return error
  }
}

function typeOf(incoming: IncomingMessage): string {
  return (
    String(incoming.headers['content-type'] ?? '')
      .split(';')[0]
      ?.trim() ?? ''
  )
}

/** No runtime accepted the request: it was certainly not applied. */
export class NotRunningError extends UnavailableError {
  constructor(directory: string, why = 'none is running there', todo = START_ONE) {
    super(`no runtime responds on ${directory}: ${why}. ${todo}`)
  }
}

const START_ONE =
  "Start one on that directory (createRuntime with this path, or 'perdure run'), " + 'or check the path'

/** A process owns the directory but has no control socket: the request was certainly not applied. */
class NoSocketError extends NotRunningError {
  constructor(directory: string, pid: number) {
    super(
      directory,
      `process ${pid} holds the directory but has no control socket`,
      "It may still be starting. If it runs with 'control: false', use its HTTP API instead",
    )
  }
}

/** The runtime stopped before it responded: the request may have been applied. */
export class ConnectionLostError extends UnavailableError {
  constructor(directory: string) {
    super(
      `the runtime on ${directory} closed the connection before it responded: retry, with the same id if it was a command`,
    )
  }
}

/** The runtime accepted the request and did not respond in time: the request may have been applied. */
export class SilentError extends UnavailableError {
  constructor(directory: string, replyMsMax: number) {
    super(
      `the runtime on ${directory} did not respond within ${replyMsMax} ms: retry, with the same id if it was a command`,
    )
  }
}

export function mayHaveArrived(error: unknown): boolean {
  return error instanceof ConnectionLostError || error instanceof SilentError
}
