/**
 * All verbs of a runtime that may be restarted or replaced: requests are repeated and streams resumed while it is away.
 *
 * Invariant: nothing is applied twice. A command is repeated under its id, and any other change only if it certainly did not arrive.
 */

import { type Api, type Input, type VerbName, verbOf } from '../../../actors/contract/contract.js'
import type { ActorView, AskReply, CallReply } from '../../../actors/contract/views.js'
import { PerdureError, TimeoutError, UnavailableError } from '../../../actors/errors/errors.js'
import type { Limits } from '../../../actors/limits/limits.js'
import { parentOf, typeOf } from '../../../actors/model/address.js'
import { assertMayResend } from '../../../actors/model/command-id.js'
import type { Clock } from '../../../actors/ports/clock.js'
import { defined } from '../../../actors/util/defined.js'
import { onAbort } from '../../../actors/util/listeners.js'
import { forwardingApi } from '../../api/common/forwarding-api.js'
import type { Bindings } from '../../engine/step/bindings.js'
import { assertKnownState, matchesUntil, unreachableError } from '../../engine/step/until.js'
import { callOutcome, replyIn } from '../handle/replies.js'
import type { PerActorLimiter } from './per-actor-limiter.js'
import { isAway, type Reconnecting } from './reconnecting.js'
import { ReplyWaits } from './reply-waits.js'
import type { RemoteApi } from './watching.js'

interface RetryingDeps {
  readonly api: RemoteApi
  readonly bindings: Bindings
  readonly clock: Clock
  readonly limits: Limits
  readonly reconnecting: Reconnecting
  readonly limiter: PerActorLimiter
  mintId(): string
}

type CommandInput = Omit<Input<'ask'>, 'event'>
type StreamInput = Partial<Input<'events'>>

/** Verbs besides reads and commands whose repetition changes nothing more. */
const IDEMPOTENT: ReadonlySet<VerbName> = new Set([
  'complete',
  'beat',
  'poll',
  'report',
  'compact',
  'applyIf',
  'prepareResume',
])

export function retryingApi(deps: RetryingDeps): Api {
  const api: Api = forwardingApi((name, input) => {
    const { stream, isCommand } = verbOf(name)
    if (stream !== undefined) return resumed(name, input as StreamInput, api, deps)
    return isCommand ? command(name, input as CommandInput, api, replies, deps) : request(name, input, deps)
  })
  const replies = new ReplyWaits(api)
  return api
}

function call<Result>(api: Api, name: VerbName, input: object): Result {
  return (api[name] as (input: object) => Result).call(api, input)
}

function request<Result>(
  name: VerbName,
  input: object,
  deps: RetryingDeps,
  resending?: { onFailed(): void; assertMaySend(): void },
): Promise<Result> {
  const { isRead, isCommand } = verbOf(name)
  const mayRepeat = isRead || isCommand || IDEMPOTENT.has(name)
  return deps.reconnecting.retry(async () => {
    resending?.assertMaySend()
    try {
      return await call<Promise<Result>>(deps.api, name, input)
    } catch (error) {
      if (!(error instanceof PerdureError)) throw error
      if (mayRepeat && error.details?.outcome === 'unknown') throw new UnavailableError(error.message)
      if (mayRepeat || !isAway(error) || deps.api.mayHaveArrived?.(error) === false) throw error
      throw new UnavailableError(`${error.message}; '${name}' may have been applied`, undefined, false)
    }
  }, resending?.onFailed)
}

/** The wait for `until`, or for the reply to a call, is a request of its own: by its end, the actor may have forgotten the command's id. */
async function command(
  name: VerbName,
  input: CommandInput,
  api: Api,
  replies: ReplyWaits,
  deps: RetryingDeps,
): Promise<unknown> {
  const { bindings, clock, limits } = deps
  const { until, id = deps.mintId(), ...rest } = input
  const { address, signal, timeoutMs = limits.askTimeoutMs } = input
  const endsAt = clock.elapsed() + timeoutMs
  if (until !== undefined) {
    matchesUntil(address, until)
    if (parentOf(address) === undefined && bindings.has(typeOf(address)))
      assertKnownState(address, until, bindings.current(typeOf(address)))
  }
  const slot = await deps.limiter.enter(address)
  const isCall = name === 'call'
  const sent = { ...rest, id, ...(isCall && { isCall }) }
  const sentAt = clock.elapsed()
  const resending = {
    onFailed: () => slot.doubt(),
    assertMaySend: () => assertMayResend(address, id, clock.elapsed() - sentAt),
  }
  const reply = await request<AskReply>(isCall ? 'ask' : name, sent, deps, resending).finally(() =>
    slot.leave(),
  )
  if (isCall) return replyToCall(reply, { signal, timeoutMs, endsAt }, api, replies, clock)
  return until === undefined ? reply : replyWhen(reply, { until, signal, timeoutMs, endsAt }, api, clock)
}

interface WaitLimit {
  readonly signal?: AbortSignal
  readonly timeoutMs: number
  /** The end of the wait, by the steady clock. */
  readonly endsAt: number
}

type States = Pick<Api, 'get' | 'changes'>

/**
 * The reply to a command, with the first state at or after it that matches `until`.
 * @throws TimeoutError; PerdureError if no later state can match; the signal's reason
 */
export async function replyWhen(
  reply: AskReply,
  wait: WaitLimit & { readonly until: string },
  api: States,
  clock: Clock,
): Promise<AskReply> {
  const { until } = wait
  const { id: address, status } = reply.snapshot
  const condition = matchesUntil(address, until)
  const matches = ({ value, status, tags }: ActorView) => condition({ value, status, tags: new Set(tags) })
  const unreachable = (state: ActorView) => unreachableError(address, until, state, undefined, reply.id)
  if (matches(reply.snapshot)) return reply
  if (status !== 'active' && (await hasOwnState(reply, api))) throw unreachable(reply.snapshot)
  return within(reply, { ...wait, what: `the wait for '${until}'` }, clock, async signal => {
    for await (const snapshot of api.changes({ address, after: reply.snapshot.seq, signal })) {
      if (matches(snapshot)) return { ...reply, snapshot }
      const error = unreachable(snapshot)
      if (error !== undefined) throw error
    }
    return undefined
  })
}

/** The workflow's reply to a call that was applied. @throws NoReplyError, TimeoutError; the signal's reason */
export async function replyToCall(
  applied: AskReply,
  wait: WaitLimit,
  api: States,
  replies: ReplyWaits,
  clock: Clock,
): Promise<CallReply> {
  const { id, position, durability, duplicate, snapshot } = applied
  const outcomeIn = (view: ActorView) => callOutcome(snapshot.id, id, { ...view, state: view.state! })
  let outcome = outcomeIn(snapshot)
  if (outcome !== undefined && 'error' in outcome && !(await hasOwnState(applied, api))) outcome = undefined
  outcome ??= await within(applied, { ...wait, what: 'the wait for a reply' }, clock, signal =>
    replies.first(snapshot, outcomeIn, signal),
  )
  return { id, position, durability, duplicate, ...defined({ reply: replyIn(outcome) }) }
}

/** The reply to a repeated command may show the current state: the states in between are in the history. */
async function hasOwnState(
  { duplicate, snapshot: { id: address, seq } }: AskReply,
  api: States,
): Promise<boolean> {
  return !duplicate || ((await api.get({ address }))?.seq ?? seq) === seq
}

/** Limits a wait after a command. @param find resolves with undefined when its signal aborts */
async function within<Found>(
  { id, snapshot: { id: address } }: AskReply,
  { what, signal, timeoutMs, endsAt }: WaitLimit & { readonly what: string },
  clock: Clock,
  find: (signal: AbortSignal) => Promise<Found | undefined>,
): Promise<Found> {
  signal?.throwIfAborted()
  const ending = new AbortController()
  const end = () => ending.abort()
  const cancel = clock.after(Math.max(0, endsAt - clock.elapsed()), end)
  const removeAbortListener = signal && onAbort(signal, end)
  try {
    const found = await find(ending.signal)
    if (found !== undefined) return found
  } finally {
    cancel()
    removeAbortListener?.()
  }
  signal?.throwIfAborted()
  throw new TimeoutError(address, what, timeoutMs, id)
}

/** A stream about an actor begins at its `seq` at the time of the call, so that it can be resumed before its first item. */
function resumed(name: VerbName, input: StreamInput, api: Api, deps: RetryingDeps): AsyncIterable<object> {
  const { address, after, signal } = input
  const idField = verbOf(name).stream!.id
  const start =
    after !== undefined || address === undefined
      ? Promise.resolve(after)
      : api.get({ address }).then(view => (idField === 'seq' ? (view?.seq ?? 0) : String(view?.seq ?? 0)))
  start.catch(() => {})
  return read()

  async function* read(): AsyncGenerator<object> {
    let cursor: unknown = await start
    const onId = (id: string) => {
      if (idField === undefined) cursor = id
      input.onId?.(id)
    }
    const open = (opening: object) =>
      call<AsyncIterable<object>>(deps.api, name, { ...input, ...opening, after: cursor, onId })
    for await (const item of deps.reconnecting.stream(open, signal)) {
      if (idField !== undefined) cursor = Reflect.get(item, idField)
      yield item
    }
  }
}
