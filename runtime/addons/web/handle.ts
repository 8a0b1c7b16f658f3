/**
 * An actor's handle that works over `fetch`. Requests can overtake each other, so a command is sent only when the
 * client's earlier commands to the same actor are applied or given up. If the command then waits for a state or a
 * reply, it does so in a separate request, which holds up no other command.
 */

import type { Subscription } from 'xstate'
import type { ActorView } from '#actors/contract/views.ts'
import { throwToCaller, withCallerStack } from '#actors/errors/caller-stack.ts'
import {
  heldIn,
  InvalidEventError,
  InvalidKeyError,
  InvalidOptionError,
  OutcomeUnknownError,
  PerdureError,
  StoppedError,
  stopReasonsOf,
  UnserialisableError,
} from '#actors/errors/errors.ts'
import { addressOf } from '#actors/model/address.ts'
import { type Duration, toMs } from '#actors/options/duration.ts'
import { defined } from '#actors/util/defined.ts'
import type { Sequencer } from '#actors/util/sequencer.ts'
import { assertSameActor, hasPosition, ifReadable, type SeenState } from '#runtime/core/handle/same-actor.ts'
import type { Wait } from '#runtime/core/handle/types.ts'
import { type Connection, hexOf, isRetryable, repeated, type WebRequest } from './connection.ts'
import { type Deadline, pause, within } from './deadline.ts'
import { problemOfOptions } from './options.ts'
import { type Condition, Snapshot, testOf } from './snapshot.ts'
import { type Fields, tagged } from './values.ts'
import type { Listener, Watches } from './watches.ts'

/** How long the server waits for a reply before the call is repeated: less than proxies and `Connection` wait. */
const POLL_MS = 20_000
/** A command is no longer repeated after this time, since a laptop may wake after the actor has forgotten its id. */
const REPEAT_MS_MAX = 24 * 3_600_000

const OPTIONS = {
  start: 'id, until, timeoutMs, signal',
  send: 'id, start, delayMs, timeoutMs, signal',
  ask: 'id, start, until, timeoutMs, signal',
  call: 'id, start, timeoutMs, signal',
  getSnapshot: 'atSeq',
  waitFor: 'timeoutMs, signal',
  output: 'timeoutMs, signal',
  changes: 'afterSeq, signal',
  events: 'after, until, signal',
  watch: 'select, argument',
}

interface CommandOptions extends Wait {
  readonly id?: string
  readonly start?: unknown
  readonly delayMs?: Duration
  readonly until?: Condition
}

/** What the handles of a client share. */
interface Shared {
  readonly connection: Connection
  readonly watches: Watches
  /** Orders the requests to each actor. */
  readonly sequencer: Sequencer
}

/**
 * Makes an id for a command that has none. The server remembers it for as long as an id that the caller has chosen, and
 * grants recognize it by its form.
 */
function randomId(): string {
  return `random-${hexOf(crypto.getRandomValues(new Uint8Array(16)))}`
}

export class FetchHandle {
  readonly id: string
  readonly shared: Shared
  readonly #name: { readonly type: string; readonly key: string }
  readonly #path: string

  constructor(type: string, key: string, shared: Shared) {
    this.id = addressOf(type, key)
    if (/^\.\.?$/.test(key)) throw new InvalidKeyError('key', 'one that a URL can hold', `'${key}'`)
    this.shared = shared
    this.#name = { type, key }
    this.#path = `/actors/${this.id}`
  }

  async start(input: unknown, options: CommandOptions = {}): Promise<Fields> {
    return this.#command('start', { input }, options)
  }

  async send(event: unknown, options: CommandOptions = {}): Promise<Fields> {
    const receipt = await this.#command('send', { event }, options)
    return receipt.held ? { ...receipt, handled: true } : receipt
  }

  async ask(event: unknown, options: CommandOptions = {}): Promise<Fields> {
    const { created: _, ...applied } = await this.#command('ask', { event }, options)
    return applied
  }

  async call(event: unknown, options: CommandOptions = {}): Promise<unknown> {
    return (await this.#command('call', { event }, options)).reply
  }

  async select(name: string, argument?: unknown): Promise<unknown> {
    const request = this.#selection(name, argument)
    return (await this.#within({}, deadline => this.#read(request, deadline))).value
  }

  async getSnapshot(options: { atSeq?: number } = {}): Promise<Snapshot | undefined> {
    this.#assertNames('getSnapshot', options)
    const view = await this.#within({}, deadline => this.#view(deadline, options.atSeq))
    return view && new Snapshot(view)
  }

  async waitFor(until: Condition, options: Wait = {}): Promise<Snapshot> {
    this.#assertNames('waitFor', options)
    return new Snapshot(await this.#firstFromNow(until, options))
  }

  async output(options: Wait = {}): Promise<unknown> {
    this.#assertNames('output', options)
    const { timeoutMs = Number.POSITIVE_INFINITY, signal } = options
    const { status, output, seq } = await this.#firstFromNow(
      now => now.status === 'done' || now.status === 'stopped',
      { timeoutMs, signal },
    )
    if (status === 'done') return output
    // The states of a stream do not have the reasons.
    const view = await this.#within({ signal }, deadline => this.#view(deadline))
    throw new StoppedError(this.id, seq, stopReasonsOf(view ?? {}))
  }

  changes(options: { afterSeq?: number; signal?: AbortSignal } = {}): AsyncIterable<Snapshot> {
    this.#assertNames('changes', options)
    const { signal, afterSeq = this.#viewNow(signal) } = options
    return this.#follow('changes', afterSeq, signal, view => new Snapshot(view as ActorView))
  }

  events(options: { after?: string; until?: 'done'; signal?: AbortSignal } = {}): AsyncIterable<Fields> {
    this.#assertNames('events', options)
    const { signal, until, after = this.#viewNow(signal) } = options
    return this.#follow('events', after, signal, (event, id) => ({ id, event }), { until })
  }

  watch(listener: Listener, options: { select?: string; argument?: unknown } = {}): Subscription {
    if (typeof listener !== 'function')
      throw new InvalidEventError(this.id, 'a function as the listener of watch', typeof listener)
    const json = this.watchJson(options)
    const source =
      options.select === undefined ? undefined : this.#selection(options.select, options.argument)
    return { unsubscribe: this.shared.watches.add(json, source, listener) }
  }

  /**
   * Returns the JSON that asks for a watch, which is the same text for equal watches. An invalid watch is refused here,
   * because it would fail the stream that all watches share.
   */
  watchJson(options: { select?: string; argument?: unknown }): string {
    this.#assertNames('watch', options)
    const { select: selector, argument } = options
    if (typeof selector !== 'string' && (selector !== undefined || argument !== undefined))
      throw new InvalidEventError(this.id, "the name of a selector as 'select'", typeof selector)
    return JSON.stringify(this.#tagged({ ...this.#name, ...defined({ selector, argument }) }))
  }

  /**
   * Sends a command, and repeats it under the same id until it has an outcome. A `call` then waits for the reply, and a
   * command with `until` waits for a matching state. In the responses, `held` means that the command is stored but not
   * applied yet, and `granted` means that the server allows this caller only certain selectors and events.
   */
  #command(
    verb: 'start' | 'send' | 'ask' | 'call',
    fields: Fields,
    options: CommandOptions,
  ): Promise<Fields> {
    this.#assertNames(verb, options)
    const { connection } = this.shared
    const { id = randomId(), until, delayMs, start } = options
    if (typeof id !== 'string') throw new InvalidKeyError('command id', 'a string', typeof id, this.id)
    const test = until === undefined ? undefined : testOf(this.id, until, id)
    // A new blob has no reference before it is uploaded. So `json` gets an empty object in its place, which is filled
    // in after the upload and before `request` turns `json` into text.
    const blobs = new Map<Blob, object>()
    const json = this.#tagged(
      { ...fields, ...(start !== undefined && { start: { input: start } }) },
      blob => {
        const reference = blobs.get(blob) ?? {}
        blobs.set(blob, reference)
        return reference
      },
    )
    const request = (route: string, query: Fields) => ({
      path: `${this.#path}/${route}`,
      query: { commandId: id, ...query },
      body: JSON.stringify(json),
    })
    return this.#within({ ...options, id }, async deadline => {
      const submit = this.#submitter(id, deadline)
      let applied = await this.#inOrder(async () => {
        for (const [blob, reference] of blobs)
          Object.assign(reference, await connection.upload(blob, deadline))
        return submit(
          verb === 'call' ? request('send', { isCall: true }) : request(verb, { delayMs: toMs(delayMs) }),
        )
      })
      if (verb === 'call') {
        // A call sends its event a second time, to wait for the reply. If the actor was removed meanwhile, its ids are
        // gone too. So once the event has been applied, `ifActive` keeps the repeat from starting the actor again, and
        // `isRepeat` keeps it from reaching a successor. A caller with a grant may not pass `ifActive`; the server sets
        // it for such callers.
        const ifActive = (applied.handled && !applied.held && !applied.granted) || undefined
        const call = request('call', {
          timeoutMs: POLL_MS,
          ifActive,
          isRepeat: (applied.handled && !applied.held) || undefined,
        })
        return connection.reviveReply(await submit(call), call)
      }
      // If the actor has deferred the event, `until` counts from when the event is applied. To find that out, the
      // command is repeated after each change of the actor. The repeat must not start a new actor.
      while (test && applied.held) {
        const held = connection.revive(applied).snapshot as ActorView
        if (held.status !== 'active') break
        await this.#first(held, ({ seq }) => seq > held.seq, deadline)
        applied = {
          ...(await submit(request(verb, { ifActive: !applied.granted || undefined }))),
          duplicate: applied.duplicate,
        }
      }
      const { ok: _ok, granted: _granted, seq: _seq, snapshot, ...receipt } = connection.revive(applied)
      if (verb === 'send') return receipt
      const view = snapshot as ActorView
      return { ...receipt, snapshot: new Snapshot(test ? await this.#first(view, test, deadline) : view) }
    })
  }

  /**
   * Returns a function that makes the requests of one command. If an attempt resolves with `{ unknown: reason }`, the
   * repeats end and the function throws an `OutcomeUnknownError`.
   */
  #submitter(id: string, deadline: Deadline): (request: WebRequest) => Promise<Fields> {
    const began = Date.now()
    let attempts = 0
    const attempt = async (request: WebRequest): Promise<Fields> => {
      if (Date.now() - began > REPEAT_MS_MAX) return { unknown: 'there was no reply for a day' }
      attempts++
      try {
        return await this.shared.connection.json(request, deadline.signal)
      } catch (error) {
        // During a deploy, a cluster stores a command until a member has its actor's code, and reports that by an
        // error. An embedded runtime never gives a client that error, so the command is `replicated`. A `send` needs no
        // state, so the error is turned into a receipt. The other verbs repeat their request.
        const held = request.path.endsWith('/send') && heldIn(error)
        if (held)
          return {
            id,
            position: held.position,
            durability: 'replicated',
            duplicate: false,
            handled: true,
            held: true,
          }
        // A refusal that is not from the actor, such as that of an expired session, says nothing about earlier attempts.
        const isOnTheWay =
          error instanceof PerdureError && error.code === 'Unavailable' && error.actorId === undefined
        if (attempts > 1 && isOnTheWay && !error.retryable) return { unknown: error.message }
        throw error
      }
    }
    return async request => {
      const response = await repeated(deadline, () => attempt(request))
      if (typeof response.unknown === 'string') throw new OutcomeUnknownError(this.id, response.unknown, id)
      return response
    }
  }

  #inOrder<Result>(work: () => Promise<Result>): Promise<Result> {
    const { turn, leave } = this.shared.sequencer.enter(this.id)
    const result = Promise.resolve(turn).then(work)
    result.then(leave, leave)
    return result
  }

  #selection(name: string, argument: unknown): WebRequest {
    const body = argument === undefined ? undefined : JSON.stringify(this.#tagged({ argument }))
    return { path: `${this.#path}/select/${encodeURIComponent(name)}`, body }
  }

  async #read(request: WebRequest, deadline: Deadline): Promise<Fields> {
    const { connection } = this.shared
    return connection.revive(
      await repeated(deadline, () => connection.json(request, deadline.signal)),
      request,
    )
  }

  async #view(deadline: Deadline, atSeq?: number): Promise<ActorView | undefined> {
    try {
      return (await this.#read({ path: this.#path, query: { atSeq } }, deadline)).actor as ActorView
    } catch (error) {
      const { code, actorId, details } = Object(error) as PerdureError
      // A missing actor gives undefined. The errors for an unknown type, a pruned history and an entry that is not
      // reached yet are `NotFound` too, but they have `details`, and are thrown.
      if (code === 'NotFound' && actorId !== undefined && details === undefined) return undefined
      throw error
    }
  }

  /**
   * Reads the state at which a stream begins. It is read before later commands are sent, so that the stream includes
   * the states that they cause.
   */
  #viewNow(signal: AbortSignal | undefined): Promise<ActorView | undefined> {
    const view = this.#within({ signal }, deadline => this.#inOrder(() => this.#view(deadline)))
    // The stream may never be read.
    view.catch(() => {})
    return view
  }

  #firstFromNow(until: Condition, wait: Wait): Promise<ActorView> {
    const test = testOf(this.id, until)
    return this.#within(wait, async deadline =>
      this.#first(await this.#inOrder(() => this.#view(deadline)), test, deadline),
    )
  }

  /** Resolves with the first state that passes the test: `from` itself, or a later state of the actor. */
  async #first(
    from: ActorView | undefined,
    test: (view: ActorView) => boolean,
    { signal, ms }: Deadline,
  ): Promise<ActorView> {
    if (from !== undefined && test(from)) return from
    // A paused wait could time out although its state was reached.
    const mayPause = ms === Number.POSITIVE_INFINITY
    for await (const view of this.#follow('changes', from, signal, item => item as ActorView, { mayPause }))
      if (test(view)) return view
    throw signal.reason
  }

  /**
   * Yields the items of a stream. After an outage of any length, it reconnects and resumes after the last item. Items
   * without an id are not stored, and are left out. With `until`, the server marks the end of the stream.
   * @param start the id or the state after which to begin, or a promise of that state
   */
  async *#follow<Item>(
    route: string,
    start: unknown,
    signal: AbortSignal | undefined,
    convert: (item: Fields, id: string) => Item,
    { mayPause = true, until }: { readonly mayPause?: boolean; readonly until?: 'done' } = {},
  ): AsyncGenerator<Item> {
    const { connection } = this.shared
    const page = mayPause ? connection.page : undefined
    // If the read of the first state is aborted, the error is dropped, and the loop below does not run.
    const from = await Promise.resolve(start).catch(error => signal?.aborted || throwToCaller(error))
    const view = (atSeq?: number) => this.#within({ signal }, deadline => this.#view(deadline, atSeq))
    // During an outage, the actor may be removed and another one may get its key. `seen` is a state of the followed
    // actor, by which `assertSameActor` notices that. It is null until a state has been looked for, and undefined if
    // none could be read.
    let seen: SeenState | undefined | null = typeof from === 'object' ? (from as SeenState) : null
    let after = seen?.seq ?? from ?? 0
    for (let failures = 0; !signal?.aborted; await pause(failures++, signal, { page })) {
      if (page?.hidden) continue
      try {
        // The server checks an id that has a position.
        if (hasPosition(after)) seen = undefined
        if (seen && failures > 0) await assertSameActor(this.id, seen, view)
        // A stream that begins after a given id has seen no state, so the current one is read. With 0, the stream
        // begins before the first entry, and the actor need not exist yet.
        if (!seen && Number(after) !== 0 && !hasPosition(after)) seen = await ifReadable(view())
        for await (const { event, id, json } of connection.events(
          { path: `${this.#path}/${route}`, query: { after, until }, page },
          signal,
        )) {
          if (event === 'end') return
          if (id === undefined) continue
          // An event lacks the time that `seen` needs, so a stream of events reads the state once. That may fail, since
          // the caller may have access to nothing but the events.
          if (route === 'changes') seen = json as ActorView
          else if (seen === null && !hasPosition(id)) seen = await view().catch(() => undefined)
          after = id
          failures = 0
          yield convert(connection.revive(json), id)
        }
      } catch (error) {
        if (!isRetryable(error) && !signal?.aborted) throw withCallerStack(error)
      }
    }
  }

  #within<Result>(
    wait: Wait & { id?: string },
    work: (deadline: Deadline) => Promise<Result>,
  ): Promise<Result> {
    return within(this.id, { ...wait, timeoutMs: wait.timeoutMs ?? this.shared.connection.timeoutMs }, work)
  }

  #tagged(value: Fields, newBlob?: (blob: Blob) => object): unknown {
    try {
      return tagged(value, newBlob)
    } catch (error) {
      throw error instanceof UnserialisableError
        ? new InvalidEventError(this.id, 'a storable value', error.message)
        : error
    }
  }

  #assertNames(method: keyof typeof OPTIONS, options: unknown): void {
    const problem = problemOfOptions(method, OPTIONS[method], options)
    if (problem !== undefined) throw new InvalidOptionError(this.id, problem, {})
  }
}
