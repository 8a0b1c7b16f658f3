/** Subscribes to requests for the owner of a shard, from taking the shard over until before it is released. */

import type { Clock } from '../../actors/clock.js'
import type { Limits } from '../../actors/limits.js'
import type { ClusterClient } from '../../cluster/index.js'
import { type About, LiveApi, type LiveDeps } from '../api/live-api.js'
import type { Bindings } from '../engine/step/bindings.js'
import type { HostLogger } from '../observe/observer.js'
import { MemberActors } from './member-actors.js'
import type { MemberShard } from './member-shard.js'
import { ShardVerbs } from './shard-verbs.js'

export interface ShardEndpointsDeps {
  readonly client: ClusterClient
  readonly bindings: Bindings
  readonly about: About
  readonly clock: Clock
  readonly limits: Limits
  readonly logger: HostLogger
  readonly eraseCopies: LiveDeps['eraseCopies']
  /** Subject of requests to the owner of a shard. */
  verbsOf(shard: number): string
}

export class ShardEndpoints {
  /** Actors of the shards that are open. */
  readonly actors: MemberActors
  readonly #deps: ShardEndpointsDeps
  readonly #startedAt: number
  readonly #verbs = new Map<number, () => void>()

  constructor(deps: ShardEndpointsDeps) {
    this.#deps = deps
    this.#startedAt = deps.clock.now()
    this.actors = new MemberActors(address => deps.client.shardOf(address))
  }

  /** Also announces the new owner to clients, with the position from which it answers commands. */
  open(number: number, { service, shard }: MemberShard): void {
    const { client, verbsOf, bindings, about, clock, limits, logger } = this.#deps
    if (service === undefined || shard === undefined) return
    this.actors.add(number, shard)
    const startedAt = this.#startedAt
    const durability = 'replicated'
    const api = new LiveApi({
      service,
      bindings,
      about,
      startedAt,
      durability,
      eraseCopies: this.#deps.eraseCopies,
      shard: () => shard,
    })
    const { host } = shard
    const isOurs = () => host.isOurs
    const verbs = new ShardVerbs(api, {
      service,
      isOurs,
      queues: host.queues,
      bindings,
      clock,
      limits,
      logger,
    })
    const stop = client.requests.serve(verbsOf(number), (verb, body, asker) =>
      verbs.answer(verb, body, asker),
    )
    this.#verbs.set(number, () => {
      stop()
      verbs.end()
    })
    const taken = shard.journal.taken().find(one => one.inbox === 'commands')
    client.ownershipNotices.announce(number, taken?.sequence ?? 0)
  }

  shut(number: number): void {
    this.#verbs.get(number)?.()
    this.#verbs.delete(number)
  }

  /** Shuts it, and forgets its actors: nothing more is committed here. */
  leave(number: number): void {
    this.shut(number)
    this.actors.remove(number)
  }
}
