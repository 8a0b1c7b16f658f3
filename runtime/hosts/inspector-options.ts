/** What the inspector is given: its options (what to show, to whom, and what to hide) and its source of actors. */

import { SetupError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import type { ActorEvent } from '#actors/model/command.ts'
import type { ActorStatus } from '#actors/model/logic.ts'
import type { Journal } from '#actors/ports/journal.ts'
import type { ActorInstance, FollowedStep } from '#runtime/core/engine/index.ts'
import type { Shard } from '#runtime/core/shard/shard-service.ts'

/** Earlier entries of an actor that a new viewer may get. */
const HISTORY_ENTRIES_MAX = 100

export interface InspectOptions {
  /** The actors to show, by id (`order/o-1`) or by query; at most `limits.inspectActorsMax`, not counting children. */
  readonly actors: readonly (string | InspectQuery)[]
  /** Port of the inspector's server; 0 for any free one. Default: 8080, the port that Stately's tools use. */
  readonly port?: number
  /** Address to listen on. Default: 127.0.0.1. Anyone who can connect to it can see the inspected actors. */
  readonly host?: string
  /** WebSocket URL of an external inspector (`ws://localhost:8080`). If set, no server is started. */
  readonly url?: string
  /**
   * Address from which the page `/stately` loads Stately's inspector. The page passes its messages only to the origin
   * of this address. Default: `https://stately.ai/inspect`.
   */
  readonly statelyUrl?: string
  /** Additional origins that may connect, besides localhost and stately.ai. `'null'` allows `file:` pages. */
  readonly origins?: readonly string[]
  /** How many earlier entries of each actor a new viewer gets; default: 20. */
  readonly history?: number
  /** Names of fields whose values are replaced by `[redacted]` everywhere. */
  readonly redact?: readonly string[]
  /** Returns what to show of a context. If it throws, nothing is shown. */
  readonly sanitizeContext?: (context: unknown, address: Address) => unknown
  /**
   * Returns what to show of an event, including those with inputs, outputs and errors. If it throws, only the type is
   * shown.
   */
  readonly sanitizeEvent?: (event: ActorEvent, address: Address) => ActorEvent
}

/** Selects actors for the inspector. */
export interface InspectQuery {
  /** The type of the actors. */
  readonly type: string
  /** A state's path `a.b`; also matches states below it. An actor that has matched once remains visible. */
  readonly state?: string
  /** A tag that the state must have. */
  readonly tag?: string
  /** The status that the actor must have. */
  readonly status?: ActorStatus
}

/** The options, checked and with defaults. */
export interface Inspection {
  readonly ids: readonly Address[]
  readonly queries: readonly InspectQuery[]
  readonly history: number
  readonly redact: ReadonlySet<string>
  readonly sanitizeContext: (context: unknown, address: Address) => unknown
  readonly sanitizeEvent: (event: ActorEvent, address: Address) => ActorEvent
}

/**
 * Checks the option `inspect`. XState's option of that name takes an observer, so an observer gets an error that
 * explains the difference.
 * @throws SetupError `InvalidDefinition`
 */
export function assertInspectOptions(inspect: unknown): void {
  if (!inspect || Array.isArray(Object(inspect).actors)) return
  const isObserver = typeof inspect === 'function' || 'next' in Object(inspect)
  if (!isObserver) throw refused('actors', "a list such as ['order/o-1']", typeof Object(inspect).actors)
  throw new SetupError(
    'InvalidDefinition',
    "option inspect: expected the actors to show, such as { actors: ['order/o-1'] }, found an observer. " +
      "Unlike XState's createActor, the runtime serves Stately's inspector itself",
  )
}

/** @throws SetupError `InvalidDefinition` for actors of an unknown type, or more than are allowed. */
export function inspectionOf(options: InspectOptions, types: readonly string[], limits: Limits): Inspection {
  const { actors, history = 20, redact = [] } = options
  const ids = actors.filter(actor => typeof actor === 'string')
  const queries = actors.filter(actor => typeof actor !== 'string')
  if (actors.length === 0) throw refused('actors', 'at least one id or query', 'none')
  if (ids.length > limits.inspectActorsMax)
    throw refused('actors', `at most ${limits.inspectActorsMax} ids`, String(ids.length))
  for (const id of ids)
    if (!/^[^/]+\/[^/]+$/.test(id)) throw refused('actors', "an id like 'order/o-1'", `'${id}'`)
  for (const type of [...ids.map(id => id.slice(0, id.indexOf('/'))), ...queries.map(query => query.type)])
    if (!types.includes(type)) throw refused('actors', `one of the types ${types.join(', ')}`, `'${type}'`)
  if (!Number.isInteger(history) || history < 0 || history > HISTORY_ENTRIES_MAX)
    throw refused('history', `an integer from 0 to ${HISTORY_ENTRIES_MAX}`, String(history))
  return {
    ids,
    queries,
    history,
    redact: new Set(redact),
    sanitizeContext: options.sanitizeContext ?? (context => context),
    sanitizeEvent: options.sanitizeEvent ?? (event => event),
  }
}

function refused(what: string, expected: string, found: string): SetupError {
  return new SetupError('InvalidDefinition', `inspect.${what}: expected ${expected}, found ${found}`, {
    what,
    expected,
    found,
  })
}

/** Where the inspector finds actors: in the shard of an embedded runtime, or in those that a member owns now. */
export interface InspectSource {
  /** Whether another member may have taken over some of its actors. */
  readonly mayBeOutdated?: boolean
  read(address: Address): ActorInstance | undefined
  /** The first root actors that match a query, in order of their addresses. */
  list(query: InspectQuery, limit: number): readonly Address[]
  /** The journal with an actor's history; undefined when another member has it. */
  journalOf(address: Address): Journal | undefined
  onEveryStep(listener: (step: FollowedStep) => void): () => void
  /**
   * Called with a function that recognizes the actors whose shard moves to another member: their steps are no longer
   * reported here.
   */
  onLeave(listener: (hasLeft: (address: Address) => boolean) => void): () => void
}

/** @param shard returns the current shard; a restart makes a new one. */
export function shardSource(shard: () => Shard): InspectSource {
  return {
    read: address => shard().host.read(address),
    list: (query, limit) => listIn(shard(), query, limit),
    journalOf: () => shard().journal,
    onEveryStep: listener => shard().host.followers.onEveryStep(listener),
    onLeave: () => () => {},
  }
}

export function listIn({ journal }: Shard, query: InspectQuery, limit: number): readonly Address[] {
  return journal.list({ ...query, roots: true, limit }).map(actor => actor.address)
}
