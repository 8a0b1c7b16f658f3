/**
 * The verbs of a runtime that may be restarted or replaced: requests are repeated and streams resumed while it is away.
 *
 * Invariant: nothing is applied twice. A command is repeated under its id, and any other change only if it certainly did not arrive.
 */

import { type Input, type VerbName, verbOf } from '#actors/contract/contract.ts'
import { PerdureError, UnavailableError } from '#actors/errors/errors.ts'
import { assertMayResend } from '#actors/model/command-id.ts'
import { assertSameActor, hasPosition, ifReadable, type SeenState } from '#runtime/core/handle/same-actor.ts'
import { callByName } from '#runtime/core/views/forwarding-api.ts'
import { isAway, type Reconnecting } from './reconnecting.ts'
import type { Transport } from './transport.ts'

interface RetryingDeps {
  readonly transport: Transport
  readonly reconnecting: Reconnecting
  mintId(): string
}

type StreamInput = Partial<Input<'events'>>

/** Calls a verb. @param onFailed called when a command has failed, and may be sent again */
export function retried(deps: RetryingDeps, name: VerbName, input: object, onFailed?: () => void): unknown {
  const { transport, reconnecting } = deps
  const { stream, isRead, isCommand, isIdempotent } = verbOf(name)
  if (stream !== undefined) return resumed(deps, name, input)
  const command = isCommand ? withId(input as Input<'upgrade'>, deps) : undefined
  const request = () => callByName(transport, name, command ?? input) as Promise<unknown>
  const mayRepeat = isRead || isCommand || isIdempotent
  // This change must not be applied twice, and the transport cannot tell whether a request has arrived. Send it once.
  if (!mayRepeat && transport.mayHaveArrived === undefined) return request()
  const { waitOut } = reconnecting.outage()
  const sentAt = reconnecting.clock.elapsed()
  return reconnecting.retry(request, async error => {
    onFailed?.()
    await waitOut(error instanceof PerdureError ? repeatable(error) : error)
    if (command !== undefined)
      assertMayResend(command.address, command.id, reconnecting.clock.elapsed() - sentAt)
  })

  /** Converts an error so that it says that the runtime is away if, and only if, the request may be repeated. */
  function repeatable(error: PerdureError): PerdureError {
    // An error with an unknown outcome, as when the runtime ends during a command, is treated as an outage.
    if (mayRepeat) return error.details?.outcome === 'unknown' ? new UnavailableError(error.message) : error
    if (!isAway(error) || transport.mayHaveArrived?.(error) === false) return error
    return new UnavailableError(`${error.message}; '${name}' may have been applied`, undefined, false)
  }
}

function withId<Request extends { readonly id?: string }>(request: Request, deps: RetryingDeps) {
  return { ...request, id: request.id ?? deps.mintId() }
}

/**
 * Reads a stream, and opens it again after its last item whenever it is lost. A stream about an actor begins at the
 * actor's `seq` at the time of the call, so that it can be resumed even before its first item.
 */
function resumed(deps: RetryingDeps, name: VerbName, input: StreamInput): AsyncIterable<object> {
  const { transport, reconnecting } = deps
  const { address, after, signal } = input
  // The field of an item after which the stream can continue: `seq` for `changes`, and `offset` for `eventLog`. The
  // items of `events` have no such field, and their ids arrive through `onId`.
  const idField = verbOf(name).stream!.id
  const start =
    after === undefined && address !== undefined
      ? reconnecting.retry(() => transport.get({ address }))
      : undefined
  // The error is thrown when the stream is read. Until then it must not count as an unhandled rejection.
  start?.catch(() => {})
  return read()

  async function* read(): AsyncGenerator<object> {
    // During an outage, the actor may be removed and another may get its address. `seen` is a state of the actor that
    // this reader follows. Before the stream is opened again, `assertSameActor` uses it to detect such a replacement.
    let seen: SeenState | undefined = await start
    const seq = seen?.seq ?? 0
    let cursor: unknown = after ?? (address && (idField === 'seq' ? seq : String(seq)))
    let openings = 0
    const onId = (id: string) => {
      if (idField === undefined) cursor = id
      input.onId?.(id)
    }
    async function* open(opening: object): AsyncGenerator<object> {
      if (address !== undefined && !hasPosition(cursor)) {
        if (seen !== undefined && openings > 0)
          await assertSameActor(address, seen, atSeq => transport.get({ address, atSeq }))
        // A reader that continues after a given id has seen no state yet, so the current one serves. At 0 it has read
        // nothing, so any actor at the address will do.
        if (Number(cursor) !== 0) seen ??= await ifReadable(transport.get({ address }))
      }
      openings++
      const request = { ...input, ...opening, after: cursor, onId }
      yield* callByName(transport, name, request) as AsyncIterable<object>
    }
    const outage = transport.isCluster === true ? reconnecting.endless() : reconnecting.outage()
    for await (const item of reconnecting.stream(open, signal, outage)) {
      if (idField !== undefined) cursor = Reflect.get(item, idField)
      if (idField === 'seq') seen = item as SeenState
      // An event cannot serve as `seen`, since it has no time. So the actor's state is read.
      else if (address !== undefined && !hasPosition(cursor))
        seen ??= await transport.get({ address }).catch(() => undefined)
      yield item
    }
  }
}
