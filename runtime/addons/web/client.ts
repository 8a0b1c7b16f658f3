/** `perdure/client`: handles over `fetch`. Nothing in this folder imports Node.js, XState or the code of an actor. */

import { SetupError } from '#actors/errors/errors.ts'
import { Sequencer } from '#actors/util/sequencer.ts'
import type { AnyDefinition } from '#machines/index.ts'
import { Connection } from './connection.ts'
import { FetchHandle } from './handle.ts'
import { problemOfOptions } from './options.ts'
import { readCount, readPage } from './searches.ts'
import type { WebClient, WebClientOptions, WebDefinitions } from './types.ts'
import type { Fields } from './values.ts'
import { Watches } from './watches.ts'

export { defineClass } from '#actors/codec/classes.ts'
export { PerdureError } from '#actors/errors/errors.ts'
export type { Live, WebClient, WebClientOptions, WebHandle, WebQuery, WebRow, WebSnapshot } from './types.ts'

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
    connection,
    actor: (type, key) => new FetchHandle(type, key, shared) as never,
    page: (type: string, query?: Fields) => readPage(connection, type, query) as never,
    count: (type: string, query?: Fields) => readCount(connection, type, query) as never,
    reconnect() {
      connection.interruptStreams()
      shared.watches.reset()
      for (const listener of connection.onReconnect) listener()
    },
  } as WebClient<Actors>
}
