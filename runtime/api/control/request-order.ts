/**
 * Keeps the order of a client's commands to one root actor, although they travel on several connections. Each request
 * has a header with its own name, and the name of the request before it if that has no response yet. The runtime begins
 * a request only once it has read the one before.
 *
 * Only the client knows whether the earlier request is late or will never come. So the runtime never begins a request
 * just because time has passed. It refuses that request and those behind it, and the client sends them again.
 */

import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http'
import { UnavailableError } from '#actors/errors/errors.ts'
import { type Address, rootOf } from '#actors/model/address.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import { isAway } from '../remote/reconnecting.ts'
import type { ControlConnection, WireReply, WireRequest } from './connection.ts'

const ORDER_HEADER = 'perdure-order'
const HEADER_CHARS_MAX = 128
/** The status of a request that was not begun. */
const TOO_EARLY = 425
const UNAVAILABLE = 503
/** How long a request waits in the runtime for the one before it. */
const WAIT_MS_MAX = 2_000
/** Requests that are remembered after their responses. */
const CLOSED_MAX = 10_000

type Requester = Pick<ControlConnection, 'request'>

interface Unread {
  /** The name of the command's latest request. */
  name: string
  /** Whether an earlier command has not reached the runtime. The caller repeats that one, and so must repeat this one after it. */
  followsLoss: boolean
}

/** The client's side: names each command's request, and sends it again if the runtime has refused it as too early. */
export class CommandOrder {
  readonly #connection: Requester
  /** By root, the commands that the runtime may not have read yet, oldest first. */
  readonly #unread = new Map<Address, Unread[]>()

  constructor(connection: Requester) {
    this.#connection = connection
  }

  /** The connection for the commands to an actor. */
  of(address: Address): Requester {
    return { request: wire => this.#request(rootOf(address), wire) }
  }

  async #request(root: Address, wire: WireRequest): Promise<WireReply> {
    const unread = this.#unread.getOrInsert(root, [])
    const command: Unread = { name: '', followsLoss: false }
    unread.push(command)
    // Called if the runtime was unavailable for this command. If a later command is then refused as too early, it fails
    // too instead of being sent again here, where it would overtake the caller's repeat of this command.
    const lost = () => {
      for (const later of unread.slice(unread.indexOf(command) + 1)) later.followsLoss = true
    }
    try {
      for (;;) {
        command.name = mintCommandId()
        const before = unread[unread.indexOf(command) - 1]
        const order = before === undefined ? command.name : `${command.name} ${before.name}`
        const headers = { ...wire.headers, [ORDER_HEADER]: order }
        const reply = await this.#connection.request({ ...wire, headers })
        if (reply.status === TOO_EARLY) {
          if (command.followsLoss)
            throw new UnavailableError('an earlier command has not reached the runtime')
          continue
        }
        if (reply.status === UNAVAILABLE) lost()
        // The earlier ones were read too, though their responses may take long.
        unread.splice(0, unread.indexOf(command))
        return reply
      }
    } catch (error) {
      if (isAway(error)) lost()
      throw error
    } finally {
      if (unread.includes(command)) unread.splice(unread.indexOf(command), 1)
      if (unread.length === 0 && this.#unread.get(root) === unread) this.#unread.delete(root)
    }
  }
}

/**
 * What became of a request: the handler has `read` it, or it was `refused` as too early. A request that waits for it is
 * then begun, or refused too.
 */
type Outcome = 'read' | 'refused'

/**
 * The runtime's side: passes a request to the handler once the one before it has been read. The number of connections
 * bounds both the requests that wait and those that are open.
 */
export function inRequestOrder(handler: RequestListener, clock: Clock): RequestListener {
  /** The names of the requests that are read, and not yet responded to. */
  const open = new Set<string>()
  /** The outcomes of the latest requests that have ended, for a successor that arrives late. */
  const closed = new Map<string, Outcome>()
  /** By the name of a request that has no outcome yet, the callbacks of the requests that wait for it. */
  const waiting = new Map<string, Set<(outcome: Outcome) => void>>()
  const notify = (name: string, outcome: Outcome) => {
    // By the next turn the handler has sent the command.
    for (const decide of waiting.get(name) ?? []) clock.soon(() => decide(outcome))
  }
  const close = (name: string, outcome: Outcome) => {
    // The successors of an open request were already notified when it was read.
    if (!open.delete(name)) notify(name, outcome)
    closed.set(name, outcome)
    if (closed.size > CLOSED_MAX) closed.delete(closed.keys().next().value!)
  }
  /** Begins or refuses the request `name`, now that the outcome of the request before it is known. */
  const follow = (before: Outcome, name: string, request: IncomingMessage, response: ServerResponse) => {
    // The client has given this request up. Its successors get the outcome of the request before it.
    if (request.destroyed) return close(name, before)
    if (before === 'refused') {
      request.resume().once('end', () => response.writeHead(TOO_EARLY).end())
      return close(name, 'refused')
    }
    request.once('end', () => {
      if (closed.has(name)) return
      open.add(name)
      notify(name, 'read')
    })
    response.once('close', () => close(name, 'read'))
    handler(request, response)
  }
  return (request, response) => {
    const order = request.headers[ORDER_HEADER]
    if (typeof order !== 'string') return handler(request, response)
    const [name = '', before] = order.slice(0, HEADER_CHARS_MAX).split(' ')
    if (before === undefined) return follow('read', name, request, response)
    const known = open.has(before) ? 'read' : closed.get(before)
    if (known !== undefined) return follow(known, name, request, response)
    const others = waiting.get(before) ?? new Set()
    const decide = (outcome: Outcome) => {
      if (!others.delete(decide)) return
      if (others.size === 0) waiting.delete(before)
      cancel()
      follow(outcome, name, request, response)
    }
    const cancel = clock.after(WAIT_MS_MAX, () => decide('refused'))
    waiting.set(before, others.add(decide))
  }
}
