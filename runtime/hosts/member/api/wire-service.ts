/**
 * Handles public requests in the wire protocol (docs/reference/wire-protocol.md), as JSON or MessagePack.
 *
 * Invariants:
 * - A reply fits one message, since other clients cannot join parts. If necessary, a history is shortened, and an `ask`
 *   that was applied is answered without its state.
 * - Replies hold no encoded states, which only Perdure's own clients can read.
 */

import { encode, toErrorValue, toReplyJson } from '#actors/codec/codec.ts'
import { callVerb } from '#actors/contract/command-verbs.ts'
import type { Api, Input } from '#actors/contract/contract.ts'
import type { ActorView, AskReply, ReceiptReply } from '#actors/contract/views.ts'
import { NoStateError, TimeoutError, TooLargeError } from '#actors/errors/errors.ts'
import { requestStatuses, setupStatuses } from '#actors/errors/http-status.ts'
import { asPublicError, errorBody, internalError } from '#actors/errors/wire-error.ts'
import { type Command, isIfActive } from '#actors/model/command.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { defined } from '#actors/util/defined.ts'
import {
  type PublicMessage,
  type PublicReply,
  type PublicRequest,
  type RequestHandler,
  readRequest,
} from '#cluster/index.ts'
import { MSGPACK } from '#runtime/api/http/paths.ts'
import { Reconnecting } from '#runtime/api/remote/reconnecting.ts'
import type { Transport } from '#runtime/api/remote/transport.ts'
import { receipt as receiptOf } from '#runtime/api/verbs/command-verbs.ts'
import type { HostDeps } from '#runtime/core/util/host-deps.ts'
import { assertBodyNames } from '#runtime/core/views/parameters.ts'
import { releaseAll } from '#runtime/features/queues/worker-verbs.ts'

export interface WireServiceDeps extends HostDeps {
  readonly api: Api
  readonly submit: Transport['submit']
  /** Name of the cluster. */
  readonly name: string
  /** Bytes that a message may have, headers included. May change with a reconnection. */
  replyBytesMax(): number
  /** Aborted when the member begins to stop, which ends the polls of workers. */
  readonly retired?: AbortSignal
  mintId(): string
}

/** The member of the union `PublicRequest` whose `verb` includes this one. Some members stand for several verbs. */
type RequestOf<Verb extends PublicRequest['verb']> = PublicRequest extends infer One
  ? One extends { verb: infer Of }
    ? Verb extends Of
      ? One
      : never
    : never
  : never

type Write = (answer: object) => Uint8Array

const JSON_TYPE = 'application/json'

export class WireService implements RequestHandler {
  readonly #deps: WireServiceDeps

  constructor(deps: WireServiceDeps) {
    this.#deps = deps
  }

  async answer(message: PublicMessage): Promise<PublicReply> {
    const { type, write } = formOf(message)
    try {
      const { name, limits } = this.#deps
      const request = readRequest(message, { name, limits })
      return { body: await this.#dispatch(request, write), contentType: type }
    } catch (error) {
      return this.refuse(message, error)
    }
  }

  refuse(message: PublicMessage, thrown: unknown): PublicReply {
    const { type, write } = formOf(message)
    const known = asPublicError(thrown)
    if (known === undefined)
      this.#deps.logger.error({ error: toErrorValue(thrown), subject: message.subject }, 'a request failed')
    const error = known ?? internalError('the request')
    const { code } = error
    const status = { ...requestStatuses, ...setupStatuses }[code]
    return { body: write(errorBody(error)), contentType: type, error: { status, code } }
  }

  #dispatch(request: PublicRequest, write: Write): Promise<Uint8Array> {
    if (request.verb === 'ask') return this.#ask(request, write)
    if (request.verb === 'poll') return this.#poll(request, write)
    if (request.verb === 'get') return this.#get(request, write)
    return request.verb === 'history' ? this.#history(request, write) : this.#complete(request, write)
  }

  /**
   * Leases attempts to a worker. Those that do not fit the reply return to the queue, and an attempt that is too large
   * even on its own fails.
   */
  async #poll({ queue, fields }: RequestOf<'poll'>, write: Write): Promise<Uint8Array> {
    const { api } = this.#deps
    assertBodyNames('poll', fields)
    const leased = await api.poll({ ...fields, queue, signal: this.#deps.retired })
    // The number of attempts is halved until the reply fits. If the first attempt does not fit even alone, it is
    // failed, and the reply has none. That attempt is then not released with the others, hence `Math.max(1, count)`.
    for (let count = leased.length; ; count = Math.floor(count / 2)) {
      const body = write({ ok: true, tasks: leased.slice(0, count) })
      if (count === 0 || this.#fits(body)) {
        await releaseAll(api, leased.slice(Math.max(1, count)))
        return body
      }
      if (count > 1) continue
      const { token, actor } = leased[0]!
      const error = new TooLargeError(
        actor,
        'the attempt for a worker',
        body.length,
        this.#deps.replyBytesMax(),
      )
      await api.complete({ token, error: toErrorValue(error) })
    }
  }

  /**
   * Handles a worker's result or heartbeat. Repeating a result is safe: it counts once, and later requests get the
   * first reply.
   */
  async #complete({ verb, token, fields }: RequestOf<'done'>, write: Write): Promise<Uint8Array> {
    const { api } = this.#deps
    assertBodyNames(verb === 'done' ? 'complete' : 'beat', fields)
    const { output, error, details } = fields as Omit<Input<'complete'>, 'token'> & { details?: unknown }
    const receipt = await this.#retry(undefined, () =>
      verb === 'done'
        ? api.complete({ token, ...defined({ output, error }) })
        : api.beat({ token, ...defined({ details }) }),
    )
    return write({ ok: true, ...receipt })
  }

  /** Retries while the shard is between two owners. */
  #retry<Result>(waitMs: number | undefined, request: () => Promise<Result>): Promise<Result> {
    const { clock, limits } = this.#deps
    const remoteAwayMsMax = Math.min(waitMs ?? limits.askTimeoutMs, limits.remoteAwayMsMax)
    return new Reconnecting(clock, { ...limits, remoteAwayMsMax }).retry(request)
  }

  /**
   * Applies a command, and returns the reply. All tries use one id, so the command is applied once. It is reported as a
   * duplicate only if the first try already was one.
   */
  async #ask({ command, isNamed, ...waiting }: RequestOf<'ask'>, write: Write): Promise<Uint8Array> {
    // `isNamed` says that the sender has chosen the command's id.
    const id = isNamed ? command.commandId : this.#deps.mintId()
    let tries = 0
    const { seq: _, ...last } = await this.#retry<(ReceiptReply | AskReply) & { seq?: number }>(
      waiting.timeoutMs,
      () => {
        tries++
        if (command.kind === 'operator') return this.#end({ ...command, commandId: id })
        if (command.kind === 'message' && command.isCall === true) {
          const { target: address, event, start, trace, seen } = command
          const ifActive = isIfActive(command) || undefined
          return this.#deps.api.call({
            address,
            id,
            event,
            start,
            trace,
            ifActive,
            seen,
            timeoutMs: waiting.timeoutMs,
          })
        }
        return callVerb(this.#deps.api, { ...command, commandId: id }, waiting)
      },
    )
    const reply = { ...last, duplicate: last.duplicate && tries === 1 }
    if (!('snapshot' in reply)) return write({ ok: true, ...reply })
    const { snapshot, ...receipt } = reply
    const full = write({ ok: true, ...receipt, snapshot: withoutState(snapshot) })
    return this.#fits(full) ? full : write({ ok: true, ...receipt, snapshotBytes: full.length })
  }

  /**
   * Applies `$cancel` or `$terminate`. Unlike the replies of those verbs, this one always has `handled` and `created`.
   */
  async #end(command: Command): Promise<Omit<AskReply, 'snapshot'>> {
    const applied = await this.#deps.submit(command)
    const { handled, held, created, durability = 'replicated' } = applied
    return { ...receiptOf({ durability }, applied), handled, ...(held && { held }), created }
  }

  async #get(request: RequestOf<'get'>, write: Write): Promise<Uint8Array> {
    const { address, atSeq } = request
    const view = await this.#retry(request.timeoutMs, () => this.#view(request))
    if (view === undefined) throw new NoStateError(address, atSeq)
    const body = write({ ok: true, snapshot: withoutState(view) })
    if (this.#fits(body)) return body
    throw new TooLargeError(address, 'its encoded state', body.length, this.#deps.replyBytesMax())
  }

  /**
   * Reads an actor's state. With `after`, it first waits until the actor has reached that entry, unless `atSeq` asks
   * for the state at a given entry.
   */
  async #view({ address, after, atSeq, timeoutMs }: RequestOf<'get'>): Promise<ActorView | undefined> {
    const { api, clock, limits } = this.#deps
    const now = await api.get({ address, atSeq })
    if (after === undefined || atSeq !== undefined || (now?.seq ?? 0) >= after) return now
    const waitMs = timeoutMs ?? limits.askTimeoutMs
    const ending = new AbortController()
    const cancel = clock.after(waitMs, () => ending.abort())
    try {
      for await (const view of api.changes({ address, after: now?.seq ?? 0, signal: ending.signal }))
        if (view.seq >= after) return view
    } finally {
      cancel()
      ending.abort()
    }
    throw new TimeoutError(address, `entry ${after}`, waitMs)
  }

  async #history({ verb: _, ...request }: RequestOf<'history'>, write: Write): Promise<Uint8Array> {
    let entries = await this.#retry(undefined, () => this.#deps.api.history(request))
    for (;;) {
      const body = write(page(entries))
      if (this.#fits(body)) return body
      if (entries.length === 1)
        throw new TooLargeError(
          request.address,
          `its entry ${entries[0]?.seq}, encoded,`,
          body.length,
          this.#deps.replyBytesMax(),
        )
      entries = entries.slice(0, Math.ceil(entries.length / 2))
    }
  }

  #fits(body: Uint8Array): boolean {
    return body.length <= this.#deps.replyBytesMax()
  }
}

/** `next`: pass it as `after` to get the next page. A page without entries is past the end. */
function page(entries: readonly JournalEntry[]): object {
  const last = entries.at(-1)
  return { ok: true, entries, ...defined({ next: last?.seq }) }
}

function withoutState({ state: _, ...view }: ActorView): Omit<ActorView, 'state'> {
  return view
}

/** Replies have the content type of the request, or JSON when that is unknown. */
function formOf({ headers }: PublicMessage): { readonly type: string; readonly write: Write } {
  for (const [name, [value = '']] of headers ?? [])
    if (name.toLowerCase() === 'content-type' && value.toLowerCase().startsWith(MSGPACK))
      return { type: MSGPACK, write: encode }
  return { type: JSON_TYPE, write: answer => Buffer.from(toReplyJson(answer)) }
}
