/**
 * A closed client gives its own program errors that are not retryable. So does the client within a stopped member of a
 * cluster, or within a runtime that shares its directory. But a caller over HTTP may retry, since its next request can
 * reach the process that has taken over.
 */

import type { Verb } from '#actors/contract/schema.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { AccessError } from '#actors/errors/wire-error.ts'

export interface EndingHost {
  /** Whether the runtime or client behind the handler has ended for good. */
  hasEnded?(): boolean
}

/** Returns the error for a request that is safe to repeat. If the host has ended, `Unavailable` becomes retryable. */
export function retryableIfEnded(thrown: unknown, host: EndingHost): unknown {
  if (host.hasEnded?.() !== true) return thrown
  // A refusal by `authorize` has the code `Unavailable` too, and the next process would refuse the caller again.
  if (thrown instanceof AccessError) return thrown
  if (!(thrown instanceof PerdureError) || thrown.code !== 'Unavailable') return thrown
  const { code, message, actorId, details } = thrown
  return new PerdureError(code, message, { retryable: true, actorId, details })
}

/** Awaits work that is safe to repeat, and passes its error through `retryableIfEnded`. */
export function retryableIfHostEnds<Result>(work: Promise<Result>, host: EndingHost): Promise<Result> {
  return work.catch(error => {
    throw retryableIfEnded(error, host)
  })
}

/**
 * A request that was in progress when its host ended may have taken effect. So a command is safe to repeat only if its
 * caller has given it an id.
 */
export function isSafeToRepeat(verb: Verb, input: { readonly id?: unknown }): boolean {
  if (verb.isCommand) return input.id !== undefined
  return verb.isRead === true || verb.isIdempotent === true || verb.stream !== undefined
}
