/**
 * Keeps the order of a client's commands to one root actor, which travel on several connections. A request names itself and the one
 * before it that has no response yet, and the runtime begins it once it has read that one. An earlier release ignores the header.
 */

import { hash } from 'node:crypto'
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { type Address, rootOf } from '../../../actors/model/address.js'
import type { Clock } from '../../../actors/ports/clock.js'
import type { ControlConnection } from './connection.js'

const ORDER_HEADER = 'perdure-order'
const NAME_CHARS = 20
/** The request before may never arrive. */
const WAIT_MS_MAX = 2_000
/** Requests that are remembered after they were read. */
const READ_MAX = 10_000

type Requester = Pick<ControlConnection, 'request'>

/** The client's end. */
export class CommandOrder {
  readonly #connection: Requester
  /** By root, the name of the last request that has no response. */
  readonly #last = new Map<Address, string>()

  constructor(connection: Requester) {
    this.#connection = connection
  }

  /** The connection for one command. */
  of(address: Address, commandId: string): Requester {
    const root = rootOf(address)
    const name = hash('sha1', `${address} ${commandId}`).slice(0, NAME_CHARS)
    return {
      request: wire => {
        const before = this.#last.get(root)
        const order = before === undefined || before === name ? name : `${name} ${before}`
        this.#last.set(root, name)
        return this.#connection
          .request({ ...wire, headers: { ...wire.headers, [ORDER_HEADER]: order } })
          .finally(() => this.#last.get(root) === name && this.#last.delete(root))
      },
    }
  }
}

/** The runtime's end. The number of connections bounds the requests that wait. */
export function inRequestOrder(handler: RequestListener, clock: Clock): RequestListener {
  const read = new Set<string>()
  const waiting = new Map<string, Set<() => void>>()
  const markRead = (name: string) => {
    read.add(name)
    if (read.size > READ_MAX) read.delete(read.values().next().value!)
    // By the next turn the handler has sent the command.
    for (const begin of waiting.get(name) ?? []) clock.soon(begin)
  }
  const serve = (name: string, request: IncomingMessage, response: ServerResponse) => {
    if (request.destroyed) return markRead(name)
    request.once('end', () => markRead(name))
    response.once('close', () => markRead(name))
    handler(request, response)
  }
  return (request, response) => {
    const order = request.headers[ORDER_HEADER]
    if (typeof order !== 'string') return handler(request, response)
    const [name = '', before] = order.slice(0, 2 * NAME_CHARS + 1).split(' ')
    if (before === undefined || read.has(before)) return serve(name, request, response)
    const others = waiting.get(before) ?? new Set()
    const begin = () => {
      if (!others.delete(begin)) return
      if (others.size === 0) waiting.delete(before)
      cancel()
      serve(name, request, response)
    }
    const cancel = clock.after(WAIT_MS_MAX, begin)
    waiting.set(before, others.add(begin))
  }
}
