/**
 * Serves the public requests of a cluster as a NATS micro service: one endpoint for each verb, answered by any member, and
 * `$SRV.PING`, `INFO` and `STATS` for the usual tools. The replies are made elsewhere (`RequestHandler`).
 *
 * The service's processing times measure only how fast requests are accepted. How many are in progress is in the `data` of each
 * endpoint. Refused requests count as its errors.
 */

import { type Service, ServiceErrorCodeHeader, ServiceErrorHeader, Svcm } from '@nats-io/services'
import {
  headers,
  type Msg,
  type MsgHdrs,
  type NatsConnection,
  type SubscriptionOptions,
} from '@nats-io/transport-node'
import { OverloadedError, type PerdureError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { within } from '#actors/ports/timers.ts'
import type { ClusterConnection } from '../connection/connection.ts'
import type { Names } from '../connection/names.ts'
import { subscriptionsOf } from '../connection/subscriptions.ts'
import { HEADER } from '../wire/header.ts'
import { isAboutAttempt, PUBLIC_VERBS, type PublicMessage, type PublicVerb } from './read-request.ts'

export interface PublicReply {
  readonly body: Uint8Array
  readonly contentType: string
  /** Failure as reported to NATS tools; `status` as in HTTP. */
  readonly error?: { readonly status: number; readonly code: string }
}

/** Produces the replies, including error replies. Neither function throws. */
export interface RequestHandler {
  answer(message: PublicMessage): Promise<PublicReply>
  refuse(message: PublicMessage, error: PerdureError): PublicReply
}

export interface PublicServiceDeps {
  readonly connection: ClusterConnection
  readonly names: Names
  readonly clock: Clock
  readonly limits: Limits
  /** Version of Perdure, and id of this member. */
  readonly version: string
  readonly member: string
  readonly handler: RequestHandler
}

/** Members share one queue, so each request is answered by one of them. */
const QUEUE = 'perdure'

/**
 * The package of NATS services has its own, older copy of the client's types. It calls nothing that the client does not have
 * (test/integration/cluster/public-service.test.ts).
 */
type ServiceConnection = ConstructorParameters<typeof Svcm>[0]

/**
 * The statistics of one endpoint. `answering` is the number of requests in progress, and `refused` is the total of
 * error replies.
 */
interface Count {
  answering: number
  refused: number
  lastError?: string
}

/**
 * An endpoint as `@nats-io/services` passes it to `statsHandler`. That package counts only the errors that a handler
 * throws synchronously, so `statsHandler` overwrites its counters just before they are reported.
 */
interface CountedEndpoint {
  readonly subject: string
  readonly stats?: { num_errors: number; last_error?: string }
}

export class PublicService {
  readonly #deps: PublicServiceDeps
  readonly #service: Service
  readonly #inProgress = new Set<Promise<void>>()

  private constructor(deps: PublicServiceDeps, service: Service) {
    this.#deps = deps
    this.#service = service
  }

  /** Resolves once the server knows this subscriber. */
  static async open(deps: PublicServiceDeps): Promise<PublicService> {
    const { connection, names, version, member } = deps
    const counts = new Map<string, Count>()
    const service = await new Svcm(withLastingSubscriptions(connection.nc)).add({
      name: names.name,
      version,
      description: 'Send events to actors, and read their state and history',
      metadata: { member },
      queue: QUEUE,
      statsHandler: async ({ subject, stats }: CountedEndpoint) => {
        const { answering = 0, refused = 0, lastError } = counts.get(subject) ?? {}
        Object.assign(stats ?? {}, { num_errors: refused, last_error: lastError })
        return { answering, refused }
      },
    })
    const open = new PublicService(deps, service)
    for (const verb of PUBLIC_VERBS) {
      const count: Count = { answering: 0, refused: 0 }
      const subject = subjectOf(verb, names)
      counts.set(subject, count)
      service.addEndpoint(verb, {
        subject,
        handler: (error, message) => {
          if (error === null) open.#take(verb, message as unknown as Msg, count)
        },
      })
    }
    await connection.nc.flush()
    return open
  }

  #take(verb: PublicVerb, message: Msg, count: Count): void {
    const { limits, handler } = this.#deps
    if (message.reply === undefined || message.reply === '') return
    const { subject, data: body, headers: head } = message
    const request = { verb, subject, headers: head, body }
    if (this.#inProgress.size >= limits.remoteRequestsMax) {
      count.refused++
      count.lastError = 'Overloaded'
      const error = new OverloadedError(
        'the number of requests in progress on this member',
        limits.remoteRequestsMax,
      )
      respond(message, handler.refuse(request, error))
      return
    }
    count.answering++
    const answering = handler.answer(request).then(answer => {
      if (answer.error !== undefined) count.refused++
      count.lastError = answer.error?.code ?? count.lastError
      count.answering--
      this.#inProgress.delete(answering)
      respond(message, answer)
    })
    this.#inProgress.add(answering)
  }

  /** Accepts no more requests; other members get them. */
  async retire(): Promise<void> {
    if (!this.#service.isStopped) await this.#service.stop()
  }

  /** Resolves once all accepted requests are answered, or after `stopMsMax`. */
  async close(): Promise<void> {
    const { clock, limits } = this.#deps
    await this.retire()
    await within(clock, limits.stopMsMax, () => Promise.all(this.#inProgress))
  }
}

/** The service would stop for good at the first denial, so it gets subscriptions that are made again instead. */
function withLastingSubscriptions(nc: NatsConnection): ServiceConnection {
  const subscribe = (subject: string, { queue, callback }: SubscriptionOptions) => {
    const { drain } = subscriptionsOf(nc).subscribe(subject, {
      queue,
      onMessage: message => void callback?.(null, message),
    })
    return { drain, closed: nc.closed() }
  }
  return Object.assign(Object.create(nc), { subscribe })
}

function subjectOf(verb: PublicVerb, names: Names): string {
  if (verb === 'poll') return names.polls
  // The wildcards stand for any attempt's token, and for an address of any type and key.
  return isAboutAttempt(verb) ? names.attempt(verb, '*') : names.request(verb, '*/*')
}

/** Sends the reply to a public request. If the client is gone, nothing happens. */
function respond(message: Msg, { body, contentType, error }: PublicReply): void {
  const head: MsgHdrs = headers()
  head.set(HEADER.contentType, contentType)
  if (error !== undefined) {
    head.set(ServiceErrorHeader, error.code)
    head.set(ServiceErrorCodeHeader, String(error.status))
  }
  try {
    message.respond(body, { headers: head })
  } catch {
    // The connection is closed permanently: the client gets no reply and asks another member.
  }
}
