/**
 * The client's end of a channel (frames.ts). A request goes by HTTP if it is too long for the channel. Errors are
 * those of HTTP on the control socket.
 */

import type { Socket } from 'node:net'
import { encode } from '#actors/codec/codec.ts'
import type { Api } from '#actors/contract/contract.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { ConnectionLostError, type ControlConnection, SilentError } from './connection.ts'
import {
  BYTES_MAX_HEADER,
  CHANNEL_TARGET,
  CHANNEL_VERBS,
  type ChannelVerb,
  readFrames,
  writeFrame,
} from './frames.ts'
import { successIn } from './wire-reply.ts'

type Verbs = Pick<Api, ChannelVerb>

export interface ChannelOptions {
  /** The runtime's data directory. */
  readonly path: string
  readonly clock: Clock
  readonly limits: Limits
}

interface Waiting {
  readonly number: number
  resolve(body: Uint8Array): void
  reject(error: unknown): void
  cancelTimer(): void
}

/**
 * Returns the verbs that a channel carries, for a caller that passes no signals. The channel opens with the first
 * request, and closes with the connection.
 */
export function overChannel(connection: ControlConnection, byHttp: Verbs, options: ChannelOptions): Verbs {
  const { limits } = options
  // The channel that all requests share.
  let opening: Promise<Channel> | undefined
  const open = async () => {
    const tunnel = await connection.tunnel(CHANNEL_TARGET)
    tunnel.socket.once('close', () => {
      opening = undefined
    })
    return new Channel(tunnel.socket, Number(tunnel.headers[BYTES_MAX_HEADER]), options)
  }
  const request = async (verb: ChannelVerb, input: { readonly timeoutMs?: number }): Promise<unknown> => {
    opening ??= open()
    const used = opening
    let channel: Channel
    try {
      channel = await used
    } catch (error) {
      // The next request tries again, perhaps with the next runtime on the directory.
      if (opening === used) opening = undefined
      throw error
    }
    const body = encode({ verb, input })
    if (body.length > channel.bytesMax) return byHttp[verb](input as never)
    // A poll waits in the runtime until there is work.
    const waitMs = verb === 'poll' ? (input.timeoutMs ?? limits.askTimeoutMs) : 0
    return successIn(await channel.request(body, waitMs + limits.remoteReplyMsMax)).result
  }
  return Object.fromEntries(
    CHANNEL_VERBS.map(verb => [verb, (input: object) => request(verb, input)]),
  ) as Verbs
}

class Channel {
  readonly bytesMax: number
  readonly #socket: Socket
  readonly #options: ChannelOptions
  /** Oldest first. There are at most a few dozen. */
  readonly #waiting: Waiting[] = []
  #last = 0

  constructor(socket: Socket, bytesMax: number, options: ChannelOptions) {
    this.bytesMax = bytesMax
    this.#socket = socket
    this.#options = options
    readFrames(socket, options.limits.remoteReplyBytesMax, (number, body) =>
      this.#take(number)?.resolve(body),
    )
    socket.on('error', error => {
      // A `RangeError` is from `readFrames`, for a response that is too long. After any other error than these two, the
      // `close` event rejects the requests.
      if (error instanceof RangeError || error instanceof SilentError) this.#rejectAll(error)
    })
    socket.once('close', () => this.#rejectAll(new ConnectionLostError(options.path)))
  }

  /** @throws ConnectionLostError, SilentError */
  request(body: Uint8Array, replyMsMax: number): Promise<Uint8Array> {
    const { clock, path } = this.#options
    return new Promise((resolve, reject) => {
      if (this.#socket.destroyed) throw new ConnectionLostError(path)
      // The number of a request wraps around, since a frame has 32 bits for it.
      this.#last = (this.#last + 1) >>> 0
      const cancelTimer = clock.after(replyMsMax, () =>
        this.#socket.destroy(new SilentError(path, replyMsMax)),
      )
      this.#waiting.push({ number: this.#last, resolve, reject, cancelTimer })
      writeFrame(this.#socket, this.#last, body)
    })
  }

  #take(number: number): Waiting | undefined {
    const at = this.#waiting.findIndex(request => request.number === number)
    const waiting = at === -1 ? undefined : this.#waiting.splice(at, 1)[0]
    waiting?.cancelTimer()
    return waiting
  }

  #rejectAll(error: unknown): void {
    for (const { number } of [...this.#waiting]) this.#take(number)!.reject(error)
  }
}
