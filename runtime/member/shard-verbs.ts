/**
 * Answers requests to the owner of a shard: everything that reads, and operators' orders, which clients with permission only to publish
 * commands must not give. Commands go through the inbox instead.
 *
 * `follow` subscribes to an actor's states for a limited time (feed.ts).
 */

import { idOf } from '../../actors/address.js'
import type { Clock } from '../../actors/clock.js'
import { decode, encode, toErrorValue } from '../../actors/codec.js'
import { type Api, type VerbName, verbNames, verbOf } from '../../actors/contract.js'
import { PerdureError } from '../../actors/errors.js'
import type { Limits } from '../../actors/limits.js'
import { asPublicError, errorBody, internalError, type PublicError } from '../../actors/wire-error.js'
import type { QueueMessage } from '../engine/queues/messages.js'
import type { ShardQueues } from '../engine/queues/shard-queues.js'
import type { Bindings } from '../engine/step/bindings.js'
import type { HostLogger } from '../observe/observer.js'
import { QUEUE_VERB } from './cluster-queues.js'
import { Feed, type FeedDeps, type FeedRequest } from './feed.js'
import { END_MESSAGE, errorMessage } from './feed-messages.js'

/** The verbs that a single shard can answer. */
const SHARD_VERBS = verbNames.filter(name => ['owner', 'shards'].includes(verbOf(name).answeredBy ?? ''))

/** The sender of a request. `reply` may be called several times. */
interface Asker {
  readonly subject: string
  reply(answer: Uint8Array): void
}

export interface ShardVerbsDeps {
  readonly service: FeedDeps['service']
  readonly isOurs: FeedDeps['isOurs']
  readonly queues: Pick<ShardQueues, 'receive'>
  readonly bindings: Bindings
  readonly clock: Clock
  readonly limits: Limits
  readonly logger: HostLogger
}

export class ShardVerbs {
  readonly #api: Api
  readonly #deps: ShardVerbsDeps
  /** By the subject to which each feed is sent. */
  readonly #feeds = new Map<string, Feed>()

  constructor(api: Api, deps: ShardVerbsDeps) {
    this.#api = api
    this.#deps = deps
  }

  /** Never rejects. */
  async answer(verb: string, body: Uint8Array, asker: Asker): Promise<Uint8Array> {
    try {
      if (verb === 'unfollow') return this.#unfollow(Buffer.from(body).toString('latin1'))
      if (verb === 'follow') return await this.#follow(decode(body) as FeedRequest, asker)
      return encode({ ok: true, result: await this.#result(verb, decode(body)) })
    } catch (error) {
      const publicError = this.#publicError(error)
      return verb === 'follow' ? errorMessage(publicError) : encode(errorBody(publicError))
    }
  }

  #result(verb: string, request: unknown): Promise<unknown> {
    if (verb === QUEUE_VERB) return this.#deps.queues.receive(request as QueueMessage)
    if (!isShardVerb(verb))
      throw new PerdureError(
        'InvalidEvent',
        `no verb '${verb}': expected one of ${SHARD_VERBS.join(', ')}, follow`,
      )
    const call = this.#api[verb] as (request: unknown) => Promise<unknown>
    return call.call(this.#api, request)
  }

  async #follow(request: FeedRequest, { subject, reply }: Asker): Promise<Uint8Array> {
    const { service, bindings, clock, limits, isOurs } = this.#deps
    bindings.current(idOf(request.address).type)
    const feed = new Feed(request, { service, clock, limits, isOurs, send: reply })
    this.#feeds.set(subject, feed)
    try {
      await feed.run()
    } finally {
      this.#feeds.delete(subject)
    }
    return END_MESSAGE
  }

  #unfollow(subject: string): Uint8Array {
    this.#feeds.get(subject)?.end()
    return new Uint8Array(0)
  }

  /** Ends all feeds because the shard leaves: subscribers then ask the new owner. */
  end(): void {
    for (const feed of [...this.#feeds.values()]) feed.end()
  }

  #publicError(thrown: unknown): PublicError {
    const known = asPublicError(thrown)
    if (known !== undefined) return known
    this.#deps.logger.error({ error: toErrorValue(thrown) }, 'a request of another member failed')
    return internalError('the request')
  }
}

function isShardVerb(verb: string): verb is VerbName {
  return (SHARD_VERBS as readonly string[]).includes(verb)
}
