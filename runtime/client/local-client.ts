/** A client on an `ActorService`: gives handles, and lists actors. */

import type { AnyActorLogic } from 'xstate'
import { type Address, addressOf, idOf } from '../../actors/address.js'
import type { Where } from '../../actors/attributes.js'
import { behaviour, type Definition } from '../../actors/definition.js'
import { UnknownTypeError } from '../../actors/errors.js'
import type { ListFilter } from '../../actors/journal.js'
import type {
  ActorDefinition,
  AnyDefinition,
  BatchOrder,
  BatchQuery,
  Searchable,
} from '../../machines/index.js'
import type { HostLogger } from '../observe/observer.js'
import { LocalActorHandle } from './actor-handle.js'
import { batchOf } from './batches.js'
import { ConsumerGroups } from './groups/consumer-groups.js'
import type { ConsumerGroup, ConsumerGroupOptions } from './groups/types.js'
import { scheduleOf } from './schedules.js'
import type { ActorService } from './service.js'
import type {
  ActorHandle,
  BatchHandle,
  BatchOrderFor,
  Listed,
  ListOptions,
  Query,
  Schedule,
  ScheduleOptions,
} from './types.js'

export class LocalClient {
  readonly #service: ActorService
  readonly groups: ConsumerGroups

  constructor(service: ActorService, logger?: HostLogger) {
    this.groups = new ConsumerGroups(service, logger)
    this.#service = service
  }

  actor<L extends AnyActorLogic, S>(definition: ActorDefinition<L, S>, key: string): ActorHandle<L, S> {
    this.#assertKnown(definition)
    return new LocalActorHandle<L, S>(addressOf(definition.type, key), definition[behaviour], this.#service)
  }

  schedule<L extends AnyActorLogic>(id: string, options?: ScheduleOptions<L>): Promise<Schedule> {
    return scheduleOf(this.#service, id, options)
  }

  async batch<L extends AnyActorLogic, Found = Record<never, never>>(
    id: string,
    definition: ActorDefinition<L, unknown> & Searchable<Found>,
    query: Omit<Query<NoInfer<Found>>, 'limit'>,
    order: BatchOrderFor<L>,
  ): Promise<BatchHandle> {
    this.#assertKnown(definition)
    return batchOf(this.#service, id, definition, query as Omit<BatchQuery, 'type'>, order as BatchOrder)
  }

  async consumerGroup<Event>(
    name: string,
    definition: Definition,
    options: ConsumerGroupOptions = {},
  ): Promise<ConsumerGroup<Event>> {
    this.#assertKnown(definition)
    return (await this.groups.open(name, definition.type, options)) as ConsumerGroup<Event>
  }

  async *list<Found = Record<never, never>>(
    definition: AnyDefinition & Searchable<Found>,
    query: Query<NoInfer<Found>> = {},
  ): AsyncIterable<Listed<Found>> {
    this.#assertKnown(definition)
    const { clock, limits } = this.#service
    const { limit = Number.POSITIVE_INFINITY } = query
    let after: Address | undefined
    for (let left = limit; left > 0; ) {
      const page = await this.#service.list({
        ...filterOf(definition, query, clock.now()),
        ...(after === undefined ? {} : { after }),
        limit: limits.pageRowsMax,
      })
      for (const { address, version, value, seq, attributes = {} } of page) {
        yield { id: address, key: idOf(address).key, version, value, seq, attributes: attributes as Found }
        if (--left === 0) return
      }
      if (page.length < limits.pageRowsMax) return
      after = page.at(-1)!.address
    }
  }

  count<Found = Record<never, never>>(
    definition: AnyDefinition & Searchable<Found>,
    query: Omit<Query<NoInfer<Found>>, 'limit'> = {},
  ): Promise<number> {
    this.#assertKnown(definition)
    return this.#service.count(filterOf(definition, query, this.#service.clock.now()))
  }

  #assertKnown(definition: Definition): void {
    const { types } = this.#service
    if (!types.includes(definition.type)) throw new UnknownTypeError(definition.type, types)
  }
}

function filterOf(
  { type }: Definition,
  { state, tag, status, version, retrying, idleMs, where }: ListOptions & { readonly where?: object },
  nowMs: number,
): ListFilter {
  return {
    roots: true,
    type,
    ...(state === undefined ? {} : { state }),
    ...(tag === undefined ? {} : { tag }),
    ...(status === undefined ? {} : { status }),
    ...(version === undefined ? {} : { version }),
    ...(retrying === undefined ? {} : { retrying }),
    ...(idleMs === undefined ? {} : { idleSince: nowMs - idleMs }),
    ...(where === undefined ? {} : { where: where as Where }),
  }
}
