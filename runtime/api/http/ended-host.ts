/**
 * When a runtime has stopped or a client was closed, its own program gets errors that are not retryable. A caller over
 * HTTP is better off, since its next request can reach the process that has taken over.
 */

import type { Verb } from '#actors/contract/schema.js'
import { PerdureError } from '#actors/errors/errors.js'
import { AccessError } from '#actors/errors/wire-error.js'

export interface EndingHost {
  /** Whether the runtime or client behind the handler has ended for good. */
  hasEnded?(): boolean
}

/** Returns the error for a request that is safe to repeat. If the host has ended, an `Unavailable` becomes retryable. */
export function retryableIfEnded(thrown: unknown, host: EndingHost): unknown {
  if (host.hasEnded?.() !== true) return thrown
  // A refusal by `authorize` has the code `Unavailable` too, and the next process would refuse the caller again.
  if (thrown instanceof AccessError) return thrown
  if (!(thrown instanceof PerdureError) || thrown.code !== 'Unavailable') return thrown
  const { code, message, actorId, details } = thrown
  return new PerdureError(code, message, { retryable: true, actorId, details })
}

/** A request that was in progress when its host ended may have taken effect, so a command needs its caller's id. */
export function isSafeToRepeat(verb: Verb, input: { readonly id?: unknown }): boolean {
  if (verb.isCommand) return input.id !== undefined
  return verb.isRead === true || verb.isIdempotent === true || verb.stream !== undefined
}
