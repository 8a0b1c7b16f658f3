/**
 * Implements the API contract for a whole cluster, for members and for other processes. Commands go to the inbox of their
 * actor's shard. Requests about one actor go to the owner of its shard, and state changes come back as feeds. Requests about
 * all actors go to every shard, and the results are merged here.
 *
 * Invariants: nothing is retried here except a command whose reply was lost, under the same id; a shard without an owner for longer
 * than `shardAwayMsMax` gives `Unavailable`, retryable.
 */

import { encode } from '../../../actors/codec/codec.js'
import type { AuditView } from '../../../actors/contract/audit.js'
import { toEndCommand, toMessageCommand, toStartCommand } from '../../../actors/contract/command-verbs.js'
import type { Api, Input } from '../../../actors/contract/contract.js'
import type {
  ActorView,
  CompactReply,
  DeadLetterView,
  Description,
  ListedView,
  StartReply,
  Stats,
} from '../../../actors/contract/views.js'
import {
  InvalidEventError,
  PerdureError,
  TooLargeError,
  UnavailableError,
} from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import { type Address, addressOf, typeOf } from '../../../actors/model/address.js'
import type { ActorEvent, Command } from '../../../actors/model/command.js'
import { orderOf } from '../../../actors/model/list.js'
import type { Clock } from '../../../actors/ports/clock.js'
import type { AppliedCommand } from '../../../actors/ports/inbox.js'
import { onAbort, Wakeup } from '../../../actors/util/listeners.js'
import type { ClusterClient, CommandOptions, OwnerFeed, OwnerFeedListener } from '../../../cluster/index.js'
import { queuedEvents } from '../../api/common/event-queue.js'
import { forwardingApi } from '../../api/common/forwarding-api.js'
import { historyPage } from '../../api/common/history-window.js'
import { actorView } from '../../api/common/views.js'
import type { Deploy } from '../../engine/ports/shard-options.js'
import type { Bindings } from '../../engine/step/bindings.js'
import { callerVersionFor } from '../../engine/step/create-actor.js'
import { matchesUntil } from '../../engine/step/until.js'
import type { Tracing } from '../../observe/tracing.js'
import type { HostLogger } from '../../util/default-logger.js'
import { resumedEvents } from '../handle/resumed-events.js'
import { type RemoteDeps, RemoteService } from '../remote/remote-service.js'
import { ReplyWaits } from '../remote/reply-waits.js'
import { replyToCall, replyWhen } from '../remote/retrying-api.js'
import type { RemoteApi, StatesListener } from '../remote/watching.js'
import { workerVerbs } from './cluster-queues.js'
import { type ClusterStatus, statusVerbs } from './cluster-status.js'
import { letterId, summariesOfAllShards } from './cluster-summaries.js'
import { type FeedRequest, readFeedMessage } from './feed-messages.js'
import { ShardRequests, type ShardWire, subjectTypeOf } from './shard-requests.js'

/** The connection to a cluster, as this API needs it. */
export interface ClusterWire extends ShardWire {
  /** Subscribes to an actor at the owner of a shard. @throws UnavailableError when it cannot be asked now */
  follow(
    shard: number,
    body: Uint8Array,
    timeoutMs: number,
    listener: OwnerFeedListener,
    type?: string,
  ): OwnerFeed
  /**
   * Appends a command to its shard's inbox and waits for the reply. The snapshot is plain data, without methods.
   * @throws PerdureError that the step ended in; TimeoutError with the id under which to ask again; UnavailableError, OverloadedError
   * and TooLargeError when the command could not be appended.
   */
  command(command: Command, options: CommandOptions): Promise<AppliedCommand>
  /** Calls the listener for each event that the actor publishes, from when this resolves until the signal aborts. */
  events(
    address: Address,
    listener: (event: ActorEvent, seq?: number) => void,
    signal: AbortSignal,
    onlyNew: boolean,
    onLost: (error: Error) => void,
  ): Promise<void>
  readonly eventLog: Api['eventLog']
  readonly blobs: RemoteApi['blobs']
  readonly status: ClusterStatus
  mintId(): string
}

export type ClusterApi = RemoteApi &
  Required<Pick<RemoteApi, 'submit' | 'watch'>> & {
    /** What the owner of each shard runs. They differ during a deploy. */
    describeShards(): Promise<Description[]>
  }

type Waiting = Pick<Input<'ask'>, 'until' | 'timeoutMs' | 'signal' | 'holdIfFailed'>

/** A restore point that does not fit a message is left out. The shard's owner then reads it, since a reply may have several parts. */
async function forkAt(
  requests: ShardRequests,
  shard: number,
  request: Input<'fork'>,
  point: unknown,
): ReturnType<Api['fork']> {
  try {
    return await requests.of(shard, 'fork', { ...request, point })
  } catch (tooLarge) {
    if (!(tooLarge instanceof TooLargeError)) throw tooLarge
    return requests.of<Awaited<ReturnType<Api['fork']>>>(shard, 'fork', request).catch(error => {
      // An owner of an earlier release looks for the actor in its own shard.
      throw error instanceof PerdureError && error.code === 'NotFound' ? tooLarge : error
    })
  }
}

function clusterApi(wire: ClusterWire, limits: Limits): ClusterApi {
  const requests = new ShardRequests(wire, limits)
  const ofOwner = forwardingApi((name, input) => requests.ofOwner(name, input))
  const api: ClusterApi = {
    ...ofOwner,
    ...commandsThrough(wire, limits, requests),
    ...ofAllShards(requests, wire.shards, limits),
    ...summariesOfAllShards(requests, limits),
    fork: async request => {
      const shard = wire.shardOf(addressOf(typeOf(request.address), request.key))
      return forkAt(requests, shard, request, await ofOwner.restorePoint(request))
    },
    ...statusVerbs(wire, requests, () => api),
    // An owner of an earlier release would ignore `before` and `last`.
    history: request =>
      historyPage(request, {
        limits,
        lastSeq: async () => (await ofOwner.get({ address: request.address }))?.seq ?? 0,
        page: (after, limit) => ofOwner.history({ address: request.address, after, limit }),
      }),
    audit: (request = {}) => auditOfAll(request, requests, wire.shards, limits),
    ...workerVerbs(wire, requests, limits),
    changes: request => changesFromFeeds(request, feedsOf(wire, limits, request.address)),
    events: request => events(wire, limits, request, ofOwner.published),
    isCluster: true,
    describeShards: () => requests.ofAll('describe', {}),
    eventLog: wire.eventLog,
    blobs: wire.blobs,
    watch: (request, listener) =>
      readFeed({ ...request, isBare: true }, feedsOf(wire, limits, request.address), listener),
  }
  return api
}

type Commands = Pick<
  ClusterApi,
  'storesCommands' | 'submit' | 'start' | 'tell' | 'ask' | 'call' | 'cancel' | 'terminate'
>

function commandsThrough(wire: ClusterWire, limits: Limits, requests: ShardRequests): Commands {
  const identified = <Request extends { readonly id?: string }>(request: Request) => ({
    ...request,
    id: request.id ?? wire.mintId(),
  })
  const applied = (command: Command, waiting: Waiting = {}) =>
    sendAndWait(command, waiting, { wire, limits, requests })
  const states = statesOf(wire, limits, requests)
  const replies = new ReplyWaits(states)
  return {
    storesCommands: true,
    submit: (command, until) =>
      wire.command(command, {
        timeoutMs: limits.askTimeoutMs,
        isBare: true,
        ...(typeof until === 'string'
          ? { until }
          : { acceptsHold: until !== undefined, holdIfFailed: until !== undefined }),
      }),
    start: request => applied(toStartCommand(identified(request)), request),
    tell: request => applied(toMessageCommand(identified(request)), { holdIfFailed: request.holdIfFailed }),
    ask: request => applied(toMessageCommand(identified(request)), request),
    call: async request => {
      const { signal, timeoutMs = limits.askTimeoutMs } = request
      const endsAt = wire.clock.elapsed() + timeoutMs
      const sent = await applied(toMessageCommand({ ...identified(request), isCall: true }), request)
      return replyToCall(sent, { signal, timeoutMs, endsAt }, states, replies, wire.clock)
    },
    cancel: request => applied(toEndCommand('cancel', identified(request))),
    terminate: request => applied(toEndCommand('terminate', identified(request))),
  }
}

/** Sends a command. If its reply came before the awaited state, the actor's states are followed from there. */
async function sendAndWait(
  command: Command,
  { until, signal, timeoutMs, holdIfFailed }: Waiting,
  { wire, limits, requests }: { wire: ClusterWire; limits: Limits; requests: ShardRequests },
): Promise<StartReply> {
  const waitMs = timeoutMs ?? limits.askTimeoutMs
  const endsAt = wire.clock.elapsed() + waitMs
  // Refuses a malformed condition before the command is sent.
  if (until !== undefined) matchesUntil(command.target, until)
  const options = {
    timeoutMs: waitMs,
    holdIfFailed,
    ...(until !== undefined && { until }),
    ...(signal && { signal }),
  }
  const reply = replyOf(command.target, await wire.command(command, options))
  if (until === undefined) return reply
  const states = statesOf(wire, limits, requests)
  return replyWhen(reply, { until, signal, timeoutMs: waitMs, endsAt }, states, wire.clock)
}

function statesOf(wire: ClusterWire, limits: Limits, requests: ShardRequests): Pick<Api, 'get' | 'changes'> {
  return {
    get: request => requests.ofOwner('get', request) as ReturnType<Api['get']>,
    changes: request => changesFromFeeds(request, feedsOf(wire, limits, request.address)),
  }
}

function replyOf(address: Address, applied: AppliedCommand): StartReply {
  const { commandId: id, position, duplicate, handled, created } = applied
  const snapshot = actorView(address, applied)
  return { id, position, durability: 'replicated', duplicate, handled, created, snapshot }
}

/** Feeds from the shard's owner, each of which ends after a while. */
function feedsOf(wire: ClusterWire, { changesWaitMs, remoteReplyMsMax }: Limits, address: Address): OpenFeed {
  const shard = wire.shardOf(address)
  const type = subjectTypeOf('follow', { address })
  return (request, listener) => wire.follow(shard, request, changesWaitMs + remoteReplyMsMax, listener, type)
}

async function* events(
  wire: ClusterWire,
  { eventsWaitingMax }: Limits,
  request: Input<'events'>,
  published: Api['published'],
): AsyncGenerator<ActorEvent> {
  const { address, signal, onOpen } = request
  const ending = new AbortController()
  let notify: (event: ActorEvent, seq?: number) => void = () => {}
  let onLost: (error: Error) => void = () => {}
  const source = {
    address,
    follow: (listener: typeof notify) => {
      notify = listener
      return () => ending.abort()
    },
    onEnd: (listener: typeof onLost) => {
      onLost = listener
      return () => {}
    },
  }
  const queued = queuedEvents(source, eventsWaitingMax, signal)
  // A resumed stream needs older events too: the owner's history may not have the last commit in the log yet.
  await wire.events(address, notify, ending.signal, request.after === undefined, onLost)
  // A stream that begins in the history is established once the owner has responded.
  if (request.after === undefined) onOpen?.()
  yield* resumedEvents(request, queued, async input => {
    const page = await published(input)
    onOpen?.()
    return page
  })
}

/** Verbs about the actors or dead letters of all shards, and those that a cluster does not have. */
function ofAllShards(requests: ShardRequests, shards: number, { pageRowsMax }: Limits): Partial<Api> {
  return {
    describe: () => requests.of(0, 'describe', {}),
    stats: async () => sumStats(await requests.ofAll<Stats>('stats', {})),
    /** The page is the first part of all shards' pages, merged. */
    list: async (request = {}) => {
      const limit = Math.min(request.limit ?? pageRowsMax, pageRowsMax)
      const pages = await requests.ofAll<readonly ListedView[]>('list', { ...request, limit })
      const order = orderOf(request, request.after)
      if (order !== undefined) {
        const all = pages.flat().map(view => ({ ...view, address: view.id, view }))
        return order.page(all, limit).map(({ view }) => view)
      }
      return pages
        .flat()
        .sort((a, b) => (a.id < b.id ? -1 : a.id > b.id ? 1 : 0))
        .slice(0, limit)
    },
    count: async (request = {}) =>
      Math.min(sum(await requests.ofAll<number>('count', request)), request.upTo ?? Number.POSITIVE_INFINITY),
    /** Ordered by shard, then by age. */
    deadLetters: async ({ after, limit = pageRowsMax } = {}) => {
      const letters: DeadLetterView[] = []
      const from = after === undefined ? { shard: 0, id: undefined } : parseLetterId(after)
      for (let shard = from.shard; shard < shards && letters.length < limit; shard++) {
        const page = await requests.of<readonly DeadLetterView[]>(shard, 'deadLetters', {
          limit: limit - letters.length,
          ...(shard === from.shard && from.id !== undefined && { after: from.id }),
        })
        letters.push(...page.map(letter => ({ ...letter, id: letterId(shard, letter.id) })))
      }
      return letters
    },
    deadLetter: async ({ id }) => {
      const location = parseLetterId(id)
      const letter = await requests.of<DeadLetterView | undefined>(location.shard, 'deadLetter', {
        id: location.id,
      })
      return letter && { ...letter, id }
    },
    retryDeadLetter: async ({ id, ...request }) => {
      const location = parseLetterId(id)
      return requests.of(location.shard, 'retryDeadLetter', { ...request, id: location.id })
    },
    dropDeadLetter: async ({ id, ...request }) => {
      const location = parseLetterId(id)
      return requests.of(location.shard, 'dropDeadLetter', { ...request, id: location.id })
    },
    compact: () => compactAll(requests),
    backup: async () => {
      throw new UnavailableError(
        "a cluster is not backed up through a control socket: run 'perdure backup DIR --nats URL', or call backup() of a member",
        undefined,
        false,
      )
    },
  }
}

/** All shards are asked about one actor too, since a restore moves the records of an erased one. */
async function auditOfAll(
  request: Input<'audit'>,
  requests: ShardRequests,
  shards: number,
  { pageRowsMax }: Limits,
): Promise<AuditView[]> {
  const limit = Math.min(request.limit ?? pageRowsMax, pageRowsMax)
  const pages = await Promise.all(
    Array.from({ length: shards }, (_, shard) =>
      requests.of<readonly AuditView[]>(shard, 'audit', { ...request, limit }).catch(error => {
        // Nothing is recorded while a member of an earlier release runs.
        if (/^(no|unknown) verb /.test(error.message)) return []
        throw error
      }),
    ),
  )
  return pages
    .flat()
    .sort((a, b) => (a.id < b.id ? 1 : -1))
    .slice(0, limit)
}

async function compactAll(requests: ShardRequests): Promise<CompactReply> {
  const all = await requests.ofAll<CompactReply>('compact', {})
  return {
    bytesBefore: sum(all.map(one => one.bytesBefore)),
    bytesAfter: sum(all.map(one => one.bytesAfter)),
  }
}

function sumStats(all: readonly Stats[]): Stats {
  const counts = new Map<string, Stats['actors'][number]>()
  for (const one of all.flatMap(({ actors }) => actors)) {
    const name = `${one.type}@${one.version}@${one.status}`
    const before = counts.get(name)
    counts.set(name, { ...one, count: one.count + (before?.count ?? 0) })
  }
  const expiries = all.flatMap(one => one.deadLettersExpireAt ?? [])
  return {
    position: sum(all.map(one => one.position)),
    bytes: sum(all.map(one => one.bytes)),
    actors: [...counts.values()],
    deadLetters: sum(all.map(one => one.deadLetters)),
    ...(expiries.length > 0 && { deadLettersExpireAt: Math.min(...expiries) }),
    live: {
      uptimeMs: Math.max(...all.map(one => one.live?.uptimeMs ?? 0)),
      commandsWaiting: sum(all.map(one => one.live?.commandsWaiting ?? 0)),
      activitiesRunning: sum(all.map(one => one.live?.activitiesRunning ?? 0)),
      actorsInMemory: sum(all.map(one => one.live?.actorsInMemory ?? 0)),
    },
  }
}

/** @throws InvalidEventError for an invalid dead letter id. */
function parseLetterId(letter: string): { readonly shard: number; readonly id: string } {
  const at = letter.indexOf('.')
  const shard = Number(letter.slice(0, at))
  if (at < 1 || !Number.isSafeInteger(shard) || shard < 0)
    throw new InvalidEventError(
      '',
      "a dead letter id of the form <shard>.<number>, as printed by 'dead list'",
      `'${letter}'`,
    )
  return { shard, id: letter.slice(at + 1) }
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((all, one) => all + one, 0)
}

/** Opens a feed at the owner of a shard. */
export type OpenFeed = (request: Uint8Array, listener: OwnerFeedListener) => OwnerFeed

/** Reads one feed, until it ends or the returned function is called. @throws an error when the owner cannot be asked now */
function readFeed(request: FeedRequest, open: OpenFeed, listener: StatesListener): () => void {
  let isOver = false
  const finish = (last: () => void) => {
    if (isOver) return
    isOver = true
    last()
  }
  const lost = (error: unknown) => finish(() => listener.lost(error))
  const receive = (bytes: Uint8Array) => {
    const message = readFeedMessage(bytes)
    if (message.kind === 'end' || message.kind === 'error') feed.end()
    if (message.kind === 'error') return lost(message.error)
    listener.answered()
    if (message.kind === 'end') finish(listener.ended)
    else listener.next(message.kind === 'state' ? message.view : undefined)
  }
  const feed = open(encode(request), {
    next: bytes => {
      try {
        if (!isOver) receive(bytes)
      } catch (error) {
        feed.leave()
        lost(error)
      }
    },
    moved: () => finish(listener.ended),
    lost,
  })
  return () => finish(() => feed.leave())
}

/** The verb `changes`. The next feed is opened only when the reader has consumed the last, which bounds what is buffered. */
async function* changesFromFeeds(
  { address, after, signal, onOpen }: Input<'changes'>,
  open: OpenFeed,
): AsyncGenerator<ActorView> {
  const changed = new Wakeup()
  const views: ActorView[] = []
  let cursor = after
  let failure: { readonly error: unknown } | undefined
  let closeFeed: (() => void) | undefined
  const listener: StatesListener = {
    answered: () => onOpen?.(),
    next: view => {
      // Without a cursor the feed begins with the current state, which is not a change.
      if (cursor !== undefined) views.push(view as ActorView)
      cursor = view?.seq ?? 0
      changed.notify()
    },
    ended: () => {
      closeFeed = undefined
      changed.notify()
    },
    lost: error => {
      failure = { error }
      changed.notify()
    },
  }
  const removeAbortListener = signal && onAbort(signal, changed.notify)
  try {
    while (signal?.aborted !== true) {
      if (views.length > 0) yield views.shift()!
      else if (failure !== undefined) throw failure.error
      else if (closeFeed !== undefined) await changed.wait()
      else
        closeFeed = readFeed(cursor === undefined ? { address } : { address, after: cursor }, open, listener)
    }
  } finally {
    removeAbortListener?.()
    closeFeed?.()
  }
}

/** The API and the service for handles, over one client. */
export function clientOf(
  client: ClusterClient,
  parts: {
    readonly bindings: Bindings
    readonly clock: Clock
    readonly limits: Limits
    readonly logger: HostLogger
    readonly tracing?: Tracing
    readonly activeTrace?: RemoteDeps['activeTrace']
    /** Only for the client of a member. */
    readonly deploy?: Deploy
    readonly checkCluster?: ClusterStatus['check']
    mintId(): string
  },
): { readonly api: ClusterApi; readonly service: RemoteService } {
  const { bindings, clock, limits, logger, activeTrace } = parts
  const mintId = () => parts.mintId()
  const api = apiOf(client, limits, mintId, parts)
  return { api, service: new RemoteService({ api, bindings, clock, limits, logger, mintId, activeTrace }) }
}

export function apiOf(
  client: ClusterClient,
  limits: Limits,
  mintId: () => string,
  {
    tracing,
    bindings,
    deploy,
    checkCluster,
  }: {
    readonly checkCluster?: ClusterStatus['check']
    readonly deploy?: Deploy
    readonly tracing?: Tracing | undefined
    readonly bindings?: Bindings
  } = {},
): ClusterApi {
  return clusterApi(
    {
      shards: client.shards,
      shardOf: address => client.shardOf(address),
      ask: (shard, verb, body, how) => client.owners.ask(shard, verb, body, how),
      follow: (...args) => client.owners.follow(...args),
      command: (given, options) => {
        const callerVersion = bindings && callerVersionFor(given, bindings, deploy)
        const command = callerVersion === undefined ? given : { callerVersion, ...given }
        if (tracing === undefined) return client.command(command, options)
        return tracing.sending(command, traced => client.command(traced, options))
      },
      events: (...args) => client.events(...args),
      eventLog: request => client.eventLog(request),
      mintId,
      blobs: client.blobs,
      status: {
        tables: () => client.tables(),
        readEvents: (type, after) => client.eventPage(type, after),
        check: checkCluster,
      },
      clock: client.clock,
    },
    limits,
  )
}
