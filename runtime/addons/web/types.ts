/** The public types of `perdure/client`. */

import type { AnyActorLogic, EventFromLogic, InputFrom, OutputFrom, Subscription } from 'xstate'
import type { PerdureError } from '#actors/errors/errors.ts'
import type { GroupCount } from '#actors/model/group-counts.ts'
import type { Duration } from '#actors/options/duration.ts'
import type { AnyDefinition, Searchable } from '#machines/index.ts'
import type {
  GroupBy,
  KnownState,
  Listed,
  Page,
  PageQuery,
  SelectedBy,
  Selection,
} from '#runtime/core/handle/query-types.ts'
import type {
  ActorHandle,
  DurableSnapshot,
  Receipt,
  Sendable,
  StartArgument,
  Until,
  Wait,
} from '#runtime/core/handle/types.ts'

type HeaderFields = Readonly<Record<string, string>>

export interface WebClientOptions {
  /** Where `runtime.fetch` or `runtime.handler` is mounted. In a browser it may be a path. */
  readonly url: string
  /**
   * Headers to send with every request. If you give a function, it is called again for each attempt of a request, so it
   * can supply a renewed token.
   */
  readonly headers?: HeaderFields | (() => HeaderFields | Promise<HeaderFields>)
  /** Replaces the global `fetch`, for example to send cookies to another origin. */
  readonly fetch?: (url: string, init: RequestInit) => Promise<Response>
  /**
   * How long the client keeps retrying a request and waiting for its response, unless the request has its own
   * `timeoutMs`. Default: 30 s.
   */
  readonly timeoutMs?: Duration
  /**
   * Closes connections while the browser tab is hidden, and catches up when the tab is shown again. This applies to
   * watches, to streams, and to waits that have no timeout. Default: off.
   */
  readonly pauseWhenHidden?: boolean
}

export type WebDefinitions = readonly AnyDefinition[] | Readonly<Record<string, AnyDefinition>>

type Literal<Type> = Type extends string ? (string extends Type ? never : Type) : never
type NameOf<Actor> = Actor extends { readonly '~type'?: infer Type } ? Literal<Type> : never

/** A definition whose name the compiler does not know stands for every other name. */
type ByName<Actors extends WebDefinitions> = Actors extends readonly (infer Actor)[]
  ? { [One in Actor as [NameOf<One>] extends [never] ? string : NameOf<One>]: One }
  : Actors

type HandleOf<Actor> = Actor extends AnyDefinition ? WebHandle<Actor['machine'], Actor['selectors']> : never

export type TypeIn<Actors extends WebDefinitions> = keyof ByName<Actors> & string
export type ActorIn<Actors extends WebDefinitions, Type extends TypeIn<Actors>> = Extract<
  ByName<Actors>[Type],
  AnyDefinition
>
type FoundOf<Actor> = Actor extends Searchable<infer Found> ? Found : never
export type SelectorIn<Actor extends AnyDefinition> = keyof Actor['selectors']

/** The query of a page over HTTP. `signal` aborts the request. */
export type WebQuery<Actor extends AnyDefinition, State extends string = string> = Omit<
  PageQuery<FoundOf<Actor>, KnownState<State, Actor['machine']>>,
  'complete'
> &
  Wait

/** A row of a page over HTTP. A caller with a grant gets only the fields and attributes that the grant shows. */
export type WebRow<Actor> = Pick<Listed, 'id' | 'key'> &
  Partial<Omit<Listed, 'attributes'>> & { readonly attributes: Partial<FoundOf<Actor>> }

export type SelectedRow<Actor extends AnyDefinition, K extends SelectorIn<Actor>> = WebRow<Actor> & {
  readonly selected: SelectedBy<Actor['selectors'][K]>
}

type WebFilter<Actor extends AnyDefinition, State extends string> = Omit<
  WebQuery<Actor, State>,
  'cursor' | 'limit'
>

export interface WebClient<Actors extends WebDefinitions> {
  /**
   * Returns a handle on a root actor. No request is sent until you use the handle. @throws PerdureError `InvalidEvent`
   * for an invalid key
   */
  actor<Type extends keyof ByName<Actors> & string>(type: Type, key: string): HandleOf<ByName<Actors>[Type]>
  /**
   * Returns one page of the actors of a type, and a cursor for the next page, as a runtime's `page` does.
   * @example
   * const { rows, cursor } = await client.page('order', { order: 'newest', select: 'amount' })
   */
  page<
    Type extends TypeIn<Actors>,
    K extends SelectorIn<ActorIn<Actors, Type>>,
    State extends string = string,
  >(
    type: Type,
    query: WebQuery<ActorIn<Actors, Type>, State> & Selection<ActorIn<Actors, Type>['selectors'], K>,
  ): Promise<Page<SelectedRow<ActorIn<Actors, Type>, K>>>
  page<Type extends TypeIn<Actors>, State extends string = string>(
    type: Type,
    query?: WebQuery<ActorIn<Actors, Type>, State>,
  ): Promise<Page<WebRow<ActorIn<Actors, Type>>>>
  /**
   * Counts the actors of a type that match the query, or with `groupBy` those of each group, as a runtime's `count`
   * does.
   * @example
   * const byState = await client.count('order', { groupBy: 'state' })
   */
  count<Type extends TypeIn<Actors>, State extends string = string>(
    type: Type,
    query: WebFilter<ActorIn<Actors, Type>, State> & {
      readonly groupBy: GroupBy<FoundOf<ActorIn<Actors, Type>>>
    },
  ): Promise<readonly GroupCount[]>
  count<Type extends TypeIn<Actors>, State extends string = string>(
    type: Type,
    query?: WebFilter<ActorIn<Actors, Type>, State>,
  ): Promise<number>
  /**
   * Opens all streams again with the current credentials, and makes watches and `usePage` discard their values. Call it
   * after a login or logout.
   */
  reconnect(): void
}

/** A `DurableSnapshot` without `can` and `getMeta`, which need the actor's code. */
export type WebSnapshot<L extends AnyActorLogic | AnyDefinition> = Omit<DurableSnapshot<L>, 'can' | 'getMeta'>

type WebUntil<L extends AnyActorLogic> =
  Extract<Until<L>, string | readonly string[]> | ((snapshot: WebSnapshot<L>) => boolean)
type WebApplied<L extends AnyActorLogic> = Receipt & {
  readonly handled: boolean
  readonly snapshot: WebSnapshot<L>
}

/** The latest value of a watch, with the state of its connection. */
export interface Live<Data> {
  /**
   * The latest value, which is kept while the client is offline. It is undefined until the first value arrives, and
   * whenever `error` is set.
   */
  readonly data: Data | undefined
  /** Why there is no value: the actor does not exist, the caller is refused, the selector throws, or the server was never reached. */
  readonly error: PerdureError | undefined
  /** Whether the client is currently receiving changes. */
  readonly isLive: boolean
}

/**
 * A handle that uses the HTTP API. It has those methods of `ActorHandle` that applications need, and also `watch`. A
 * request is retried until its `timeoutMs` has passed.
 *
 * The web client does not have the actor's code, so the client cannot refuse a misspelled state or tag in `until`. The
 * command is applied, and the wait lasts until the timeout or the actor's end.
 *
 * Without `after`, `events()` begins when its first request reaches the server. To get the events of a command that
 * another client sends before then, read the snapshot first, and pass `after: String(snapshot.seq)`.
 */
export interface WebHandle<L extends AnyActorLogic, S>
  extends Pick<ActorHandle<L, S>, 'id' | 'call' | 'select' | 'events'> {
  /**
   * Starts the actor, unless it exists.
   * @example
   * const { created } = await handle.start({ amount: 900 })
   */
  start(
    input: StartArgument<InputFrom<L>>,
    options?: Wait & { id?: string; until?: WebUntil<L> },
  ): Promise<WebApplied<L> & { created: boolean }>
  /**
   * Sends an event, and resolves when it is durable and applied. Unlike on an `ActorHandle`, the option
   * `start: undefined` does not start the actor. To start an actor that has no input, call the method `start` first.
   * @example
   * await handle.send({ type: 'APPROVE', by: 'ann' }, { id: 'click-7' })
   */
  send(
    event: Sendable<EventFromLogic<L>>,
    options?: Wait & { id?: string; start?: InputFrom<L>; delayMs?: Duration },
  ): Promise<Receipt & { readonly handled: boolean }>
  /**
   * Sends an event, and resolves with the state after it.
   * @example
   * const { snapshot } = await handle.ask({ type: 'APPROVE', by: 'ann' }, { until: 'paid' })
   */
  ask(
    event: Sendable<EventFromLogic<L>>,
    options?: Wait & { id?: string; start?: InputFrom<L>; until?: WebUntil<L> },
  ): Promise<WebApplied<L>>
  /**
   * Reads the current state, or the one after entry `atSeq`.
   * @example
   * const snapshot = await handle.getSnapshot()
   */
  getSnapshot(options?: { atSeq?: number }): Promise<WebSnapshot<L> | undefined>
  /**
   * Waits for the first state that matches.
   * @example
   * const { context } = await handle.waitFor('paid', { timeoutMs: '5s' })
   */
  waitFor(until: WebUntil<L>, options?: Wait): Promise<WebSnapshot<L>>
  /**
   * Waits until the actor is done, and returns its output.
   * There is no timeout unless one is given.
   * @example
   * const result = await handle.output({ timeoutMs: '30s' })
   */
  output(options?: Wait): Promise<OutputFrom<L>>
  /**
   * Yields each state after entry `afterSeq`, until the signal aborts.
   * @example
   * for await (const { value } of handle.changes({ signal })) console.log(value)
   */
  changes(options?: { afterSeq?: number; signal?: AbortSignal }): AsyncIterable<WebSnapshot<L>>
  /**
   * Calls the listener with the actor's current snapshot, or with a selector's value. The listener is called again when
   * that value changes, and when the connection is lost or restored. It may miss values in between, but always gets the
   * latest value in the end. All watches of a client share one connection.
   * @example
   * const subscription = handle.watch(({ data }) => console.log(data), { select: 'amount' })
   */
  watch<K extends keyof S>(
    listener: (live: Live<SelectedBy<S[K]>>) => void,
    options: Selection<S, K>,
  ): Subscription
  watch(listener: (live: Live<WebSnapshot<L>>) => void): Subscription
}
