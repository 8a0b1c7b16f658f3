/** The runtime's end of the channels (frames.ts). */

import type { IncomingMessage } from 'node:http'
import type { Socket } from 'node:net'
import { decodeReceived, encode, toErrorValue } from '#actors/codec/codec.ts'
import type { Api } from '#actors/contract/contract.ts'
import { PerdureError, UnavailableError } from '#actors/errors/errors.ts'
import { asPublicError, errorBody, internalError } from '#actors/errors/wire-error.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { HostLogger } from '#runtime/core/util/default-logger.ts'
import {
  BYTES_MAX_HEADER,
  CHANNEL_TARGET,
  CHANNEL_VERBS,
  type ChannelVerb,
  readFrames,
  writeFrame,
} from './frames.ts'

export interface ChannelDeps {
  readonly api: Pick<Api, ChannelVerb>
  readonly limits: Limits
  readonly logger: HostLogger
}

interface Channel {
  readonly socket: Socket
  /** Aborts when the client has gone, which ends its polls. */
  readonly signal: AbortSignal
  /** Requests in progress. */
  open: number
}

export class ChannelServer {
  readonly #deps: ChannelDeps
  readonly #channels = new Set<Channel>()
  #isRetired = false

  constructor(deps: ChannelDeps) {
    this.#deps = deps
  }

  /** Opens a channel on a `CONNECT` request. Call it for the event `connect` of an HTTP server. */
  accept({ url }: IncomingMessage, socket: Socket, head: Uint8Array): void {
    const { requestBytesMax } = this.#deps.limits
    socket.on('error', () => socket.destroy())
    // `head` has the bytes that followed the request. A client sends nothing before it has the response.
    if (url !== CHANNEL_TARGET || head.length > 0 || this.#isRetired) return void socket.destroy()
    const gone = new AbortController()
    const channel: Channel = { socket, signal: gone.signal, open: 0 }
    this.#channels.add(channel)
    socket.setTimeout(0)
    socket.once('end', () => socket.destroy())
    socket.once('close', () => {
      this.#channels.delete(channel)
      gone.abort(new UnavailableError('the client has disconnected'))
    })
    socket.write(`HTTP/1.1 200 OK\r\n${BYTES_MAX_HEADER}: ${requestBytesMax}\r\n\r\n`)
    readFrames(socket, requestBytesMax, (number, body) => void this.#serve(channel, number, body))
  }

  /** Closes each channel once it has no request in progress. */
  retire(): void {
    this.#isRetired = true
    for (const { socket, open } of this.#channels) if (open === 0) socket.destroySoon()
  }

  destroy(): void {
    for (const { socket } of this.#channels) socket.destroy()
  }

  async #serve(channel: Channel, number: number, body: Uint8Array): Promise<void> {
    const { socket, signal } = channel
    if (!socket.writable) return
    channel.open++
    const response = await this.#respond(body, signal)
    if (socket.writable) writeFrame(socket, number, response)
    if (--channel.open === 0 && this.#isRetired) socket.destroySoon()
  }

  async #respond(body: Uint8Array, signal: AbortSignal): Promise<Uint8Array> {
    const { api, logger } = this.#deps
    try {
      const { verb, input } = requestIn(body)
      const call = api[verb] as (input: object) => Promise<unknown>
      return encode({ ok: true, result: await call.call(api, { ...input, signal }) })
    } catch (thrown) {
      const error = asPublicError(thrown)
      if (error === undefined)
        logger.error({ error: toErrorValue(thrown) }, 'a request on a channel failed unexpectedly')
      return encode(errorBody(error ?? internalError('the request')))
    }
  }
}

/** The verbs check their inputs themselves. @throws PerdureError `InvalidEvent` */
function requestIn(body: Uint8Array): { readonly verb: ChannelVerb; readonly input: object } {
  let found: string
  try {
    const { verb, input } = Object(decodeReceived(body))
    if (CHANNEL_VERBS.includes(verb)) return { verb, input }
    found = `'${String(verb).slice(0, 64)}'`
  } catch (error) {
    found = toErrorValue(error).message
  }
  throw new PerdureError(
    'InvalidEvent',
    `expected one of the verbs ${CHANNEL_VERBS.join(', ')}, found ${found}`,
  )
}
