/** The public types of clients and runtimes. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { AnyActorLogic, EmittedFrom, EventFromLogic } from 'xstate'
import type { CompactReply } from '../../actors/contract/views.js'
import type { ActorDefinition, AnyDefinition, Searchable } from '../../machines/index.js'
import type { BatchHandle, BatchOperationFor } from '../features/batches/client.js'
import type { ConsumerGroup, ConsumerGroupOptions } from '../features/consumer-groups/types.js'
import type { ListedSchedule, Schedule, ScheduleOptions } from '../features/schedules/client.js'
import type { ActorHandle, Listed, Query, Receipt, Sendable } from './handle/types.js'

export interface Client extends AsyncDisposable {
  /**
   * A handle on the actor with that key, whether or not it exists.
   * @throws PerdureError `NotFound` for a type this runtime was not given, `InvalidEvent` for a bad key.
   */
  actor<L extends AnyActorLogic, S>(definition: ActorDefinition<L, S>, key: string): ActorHandle<L, S>
  /** Actors of a type, in order of their keys, without loading them. */
  list<Found = Record<never, never>>(
    definition: AnyDefinition & Searchable<Found>,
    query?: Query<NoInfer<Found>>,
  ): AsyncIterable<Listed<Found>>
  /** Returns the unused space of the journal to the file system, while work continues. */
  compact(): Promise<CompactReply>
  /** How many there are. */
  count<Found = Record<never, never>>(
    definition: AnyDefinition & Searchable<Found>,
    query?: Omit<Query<NoInfer<Found>>, 'limit'>,
  ): Promise<number>
  /**
   * Starts an actor at each tick of a cron pattern, once in a cluster too, under the key `<id>-<tick>`. The same id again
   * changes it; without options it is the one that is there.
   * @throws PerdureError `InvalidEvent` for an invalid pattern, time zone or input; `NotFound` if the schedule does not exist
   */
  schedule<L extends AnyActorLogic>(id: string, options?: ScheduleOptions<L>): Promise<Schedule>
  /** All schedules, in the order of their ids. */
  schedules(): AsyncIterable<ListedSchedule>
  /**
   * Gives an order to each actor that fits, once, also when processes end meanwhile. It is an actor itself. The same id again is the same batch.
   * @throws PerdureError `InvalidEvent` for an invalid event or invalid conditions; `IdConflict` when the batch of that id is another
   */
  batch<L extends AnyActorLogic, Found = Record<never, never>>(
    id: string,
    definition: ActorDefinition<L, unknown> & Searchable<Found>,
    query: Omit<Query<NoInfer<Found>>, 'limit' | 'orderBy'>,
    order: BatchOperationFor<L>,
  ): Promise<BatchHandle>
  /**
   * The consumer group of that name on the events that actors of a type publish; it is created if necessary. Each event goes to one of its
   * consumers, at least once.
   * @throws PerdureError `IdConflict` when the group of that name reads other events
   */
  consumerGroup<L extends AnyActorLogic, const Type extends EmittedFrom<L>['type'] = EmittedFrom<L>['type']>(
    name: string,
    definition: ActorDefinition<L, unknown>,
    options?: ConsumerGroupOptions<Type>,
  ): Promise<ConsumerGroup<EmittedFrom<L> & { type: Type }>>
  /**
   * Closes the client, as the end of an `await using` block does. Waits and subscriptions fail with `Unavailable`. The runtime it is connected
   * to keeps running; a `Runtime` itself is stopped.
   */
  close(): Promise<void>
}

export interface Runtime extends Client {
  /**
   * The HTTP API for any Node server: `createServer(runtime.handler)`, or mounted in a router that removes its prefix from `req.url`. It has no
   * authentication: put your own before it.
   */
  readonly handler: (request: IncomingMessage, response: ServerResponse) => void
  /** Address of the inspector, if there is one. */
  readonly inspectUrl?: string | undefined
  /**
   * Metrics in Prometheus' text format (version 0.0.4), including those of the process.
   * @throws PerdureError `Unavailable` when it was created without `metrics: true`, or has ended
   */
  metrics(): Promise<string>
  /** Finishes accepted commands, gives running activities some time, and closes the journal. */
  stop(): Promise<void>
}

/**
 * A runtime made with `time: 'event'`, for what happened elsewhere or before: events bring the time at which they happened, and
 * each actor's timers follow the times of its events. An actor's next event waits until the actor, its children and whom they
 * asked have nothing left to do for the last one, so that the outcome depends on the events alone.
 */
export interface EventTimeRuntime extends Runtime {
  /**
   * Sends an event that happened at `at` (ms since 1970); resolves when it is durable and applied. What was not acknowledged
   * before a crash is to be sent again, under the same id. @throws PerdureError as `send` of a handle
   */
  replay<L extends AnyActorLogic, S>(
    definition: ActorDefinition<L, S>,
    key: string,
    event: Sendable<EventFromLogic<L>>,
    options: { readonly at: number; readonly id?: string },
  ): Promise<Receipt & { handled: boolean }>
  /** Resolves once the actor has nothing left to do for all it was given so far. @throws PerdureError once the runtime has ended */
  settled(definition: AnyDefinition, key: string): Promise<void>
  /**
   * To be called at the end of the input. Resolves once all actors have nothing left to do and every timer that can fire has
   * fired; actors whose version is not here keep theirs. @throws PerdureError when the runtime ends before
   */
  finish(): Promise<void>
}
