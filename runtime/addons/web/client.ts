/** `perdure/client`: handles over `fetch`. Nothing in this folder imports Node.js, XState or the code of an actor. */

import { SetupError } from '#actors/errors/errors.js'
import { Sequencer } from '#actors/util/sequencer.js'
import type { AnyDefinition } from '#machines/index.js'
import { Connection } from './connection.js'
import { FetchHandle } from './handle.js'
import { problemOfOptions } from './options.js'
import type { WebClient, WebClientOptions, WebDefinitions } from './types.js'
import { Watches } from './watches.js'

export { defineClass } from '#actors/codec/classes.js'
export { PerdureError } from '#actors/errors/errors.js'
export type { Live, WebClient, WebClientOptions, WebHandle, WebSnapshot } from './types.js'

/**
 * Creates a client of the HTTP API, for browsers, edge functions and other services. The client connects on demand, and
 * need not be closed.
 *
 * Pass the types of your definitions as the type argument, either as a list, `createClient<[typeof order]>(…)`, or by
 * name, `createClient<{ order: typeof order }>(…)`.
 * @throws SetupError `InvalidDefinition`
 * @example
 * const client = createClient<[typeof order]>({ url: '/perdure' })
 * await client.actor('order', 'o-1').send({ type: 'CANCEL' })
 */
export function createClient<Actors extends WebDefinitions = readonly AnyDefinition[]>(
  options: WebClientOptions,
): WebClient<Actors> {
  const problem = problemOfOptions('createClient', 'url, headers, fetch, timeoutMs, pauseWhenHidden', options)
  if (problem !== undefined) throw new SetupError('InvalidDefinition', problem)
  if (typeof options.url !== 'string' || !/^(https?:\/\/[^/@?#]+(?=\/|$)|\/)[^?#]*$/i.test(options.url))
    throw new SetupError(
      'InvalidDefinition',
      "createClient: expected as 'url' a path such as '/perdure', or an http or https URL, without a query or credentials",
    )
  const connection = new Connection(options)
  const shared = { connection, watches: new Watches(connection), sequencer: new Sequencer() }
  return {
    actor: (type, key) => new FetchHandle(type, key, shared) as never,
    reconnect() {
      connection.interruptStreams()
      shared.watches.reset()
    },
  }
}
