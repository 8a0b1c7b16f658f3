/**
 * Replaces the values of fields with certain names in everything that a verb returns. A response is walked along its schema: fields that the
 * contract declares are kept, and all other values are searched. So a new verb is covered without code of its own.
 *
 * Invariant: what cannot be searched, such as an encoded state, is left out.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { AuditView } from '#actors/contract/audit.ts'
import { type Api, type VerbName, verbOf } from '#actors/contract/contract.ts'
import { ProblemView } from '#actors/contract/problems.ts'
import { FROM_USER_DATA, NO_USER_DATA, type Schema } from '#actors/contract/schema.ts'
import { QueueView } from '#actors/contract/system.ts'
import { STATE_FIELD } from '#actors/contract/views.ts'
import { type ErrorValue, PerdureError } from '#actors/errors/errors.ts'
import { AccessError, errorOf } from '#actors/errors/wire-error.ts'
import { isBuiltIn } from '#actors/model/address.ts'
import { attributeNamedBy } from '#actors/model/group-counts.ts'
import { causeOf } from '#actors/model/problem.ts'
import {
  type Fields,
  inStack,
  inText,
  isPlain,
  mapFields,
  type Names,
  REDACTED,
  redacted,
} from '../util/redacted-value.ts'
import { callByName, forwardingApi } from './forwarding-api.ts'

/** The key under which an input has the conditions that come from a grant. They reveal nothing to the caller. */
export const GRANTED_WHERE = Symbol('conditions of a grant')

/**
 * Wraps an API so that its results and errors are redacted. Workers' verbs are not, since an activity needs its input.
 * @param refresh brings `names` up to date, if they can grow. It is awaited before a call, and again before each value
 *   is shown, because a wait or a stream can outlast a deploy.
 */
export function redactingApi(api: Api, names: Names, refresh?: (verb: VerbName) => Promise<void>): Api {
  if (names.size === 0 && refresh === undefined) return api

  async function shown(verb: VerbName, input: Fields, value: unknown): Promise<unknown> {
    await refresh?.(verb)
    if (names.size === 0) return value
    // The name of a selector counts as a field name: if it is hidden, so is the selector's whole result.
    return names.has(input.selector as string) ? REDACTED : along(verbOf(verb).response, value, names)
  }

  async function result(verb: VerbName, input: Fields): Promise<unknown> {
    await refresh?.(verb)
    assertNoHiddenName(verb, input, names)
    try {
      return await shown(verb, input, await callByName(api, verb, input))
    } catch (error) {
      throw redactedError(error, names)
    }
  }

  async function* items(verb: VerbName, input: Fields, stream: AsyncIterable<unknown>) {
    try {
      for await (const item of stream) yield await shown(verb, input, item)
    } catch (error) {
      throw redactedError(error, names)
    }
  }

  return forwardingApi((verb, input) => {
    const { role, stream } = verbOf(verb)
    if (role === 'work') return callByName(api, verb, input)
    if (stream === undefined) return result(verb, input)
    assertNoHiddenName(verb, input, names)
    return items(verb, input, callByName(api, verb, input) as AsyncIterable<unknown>)
  })
}

/**
 * Refuses a request that uses a hidden attribute. A filter, an order, a suggestion or the counts of a batch would
 * reveal its values.
 * @throws AccessError
 */
function assertNoHiddenName(verb: VerbName, input: Fields, names: Names): void {
  const { where, orderBy, attribute, address, groupBy, select } = input
  const granted: object = Reflect.get(input, GRANTED_WHERE) ?? {}
  const inBatches = typeof address === 'string' && isBuiltIn(address) ? queriedAttributes(input) : []
  const used = [
    ...attributesIn(where).filter(name => !Object.hasOwn(granted, name)),
    attributeNamedBy(String(groupBy)),
    select,
    // A leading `-` asks for descending order, and is not part of the attribute's name.
    String(orderBy ?? '').replace(/^-/, ''),
    attribute,
    ...inBatches,
  ]
  const hidden = used.find(name => names.has(name as string))
  if (hidden !== undefined)
    throw new AccessError(
      'Forbidden',
      `'${verb}' cannot use the ${hidden === select ? 'selector' : 'attribute'} '${hidden}', because it is redacted`,
      {
        attribute: hidden,
      },
    )
}

/**
 * Returns the attributes that the queries in a value use. It searches at any depth, since a schedule may start batches,
 * and a batch may change schedules.
 */
function queriedAttributes(value: unknown): string[] {
  if (!isPlain(value)) return []
  const { query } = value
  const hasWhere = typeof query === 'object' && query !== null && 'where' in query
  return [...(hasWhere ? attributesIn(query.where) : []), ...Object.values(value).flatMap(queriedAttributes)]
}

/** Returns the attributes that a query's `where` names. The query has not been validated yet. */
function attributesIn(where: unknown): string[] {
  return typeof where === 'object' && where !== null ? Object.keys(where) : []
}

/** Redacts an error. That of a failed step repeats what the actor's code has thrown. */
function redactedError(error: unknown, names: Names): unknown {
  if (names.size === 0 || !(error instanceof PerdureError)) return error
  const { code, message, retryable, actorId, details, cause } = error
  return new PerdureError(code, inText(message, names), {
    retryable,
    actorId,
    details: redacted(details, names) as Fields | undefined,
    cause: cause === undefined ? undefined : errorOf(inError(toErrorValue(cause), names) as ErrorValue),
  })
}

/**
 * Redacts a value by walking it along its schema. Parts that the schema does not describe are searched as user data.
 */
function along(schema: Schema, value: unknown, names: Names): unknown {
  const { items, properties, additionalProperties: others } = schema
  // The contract marks parts that never hold user data, and parts that are computed from user data. A computed part,
  // such as a sentence, may quote a hidden value without its field name, so it is hidden as a whole.
  if (schema[NO_USER_DATA]) return value
  if (schema[FROM_USER_DATA] && value !== undefined) return REDACTED
  if (items !== undefined && Array.isArray(value)) return value.map(item => along(items, item, names))
  if (!isPlain(value) || (properties === undefined && typeof others !== 'object'))
    return redacted(value, names)
  const fields = Object.entries(value).flatMap(([name, field]): [string, unknown][] => {
    const declared = properties && Object.hasOwn(properties, name) ? properties[name] : undefined
    // Only a field that the contract does not declare is hidden because of its name.
    if (declared === undefined)
      return [
        [name, names.has(name) ? REDACTED : along(typeof others === 'object' ? others : {}, field, names)],
      ]
    // An encoded state cannot be searched, so it is left out.
    if (name === STATE_FIELD && field instanceof Uint8Array) return []
    if (name === 'stack') return [[name, inStack(field, names)]]
    if (isCopied(schema, value, name, names)) return [[name, REDACTED]]
    if (name === 'command') return [[name, inCommand(field, names)]]
    const isError = name === 'error' || name === 'failure'
    return [[name, isError ? inError(field, names) : along(declared, field, names)]]
  })
  const shown = Object.fromEntries(fields)
  return schema === ProblemView ? withPatternsOfExample(shown as ProblemView) : shown
}

/**
 * Returns true if a field of the contract may repeat a hidden value. The name of a computed queue comes from an input,
 * and the audit record of an approval from its event.
 */
function isCopied(schema: Schema, value: Fields, name: string, names: Names): boolean {
  if (schema === QueueView) return name === 'queue' && value.isComputed === true
  if (schema !== AuditView || value.operation !== 'send') return false
  // The record of an approval has the event's `reason`, and has the event's `by` as its `caller`.
  return name === 'reason' ? names.has(name) : name === 'caller' && value.via === 'program' && names.has('by')
}

/**
 * Makes the patterns of a problem's message again from its redacted example. The stored patterns cannot be searched,
 * since they have lost the names of the fields, though not always the values.
 */
function withPatternsOfExample(group: ProblemView): ProblemView {
  const { address, error } = group.example
  const cause = error && causeOf('failed', address, undefined, error)
  return {
    ...group,
    ...(group.message !== undefined && { message: cause?.message ?? REDACTED }),
    ...(group.detail !== undefined && { detail: cause?.detail ?? REDACTED }),
  }
}

/** Fields of a command, and of the objects in it, whose values come from users. */
const PAYLOADS: Names = new Set([
  'input',
  'output',
  'result',
  'argument',
  'details',
  'heartbeat',
  'snapshot',
  'migrated',
])

/**
 * Redacts the payloads in a command. Its own fields are kept, even if they have hidden names such as `token` or
 * `order`.
 */
function inCommand(part: unknown, names: Names): unknown {
  if (!isPlain(part)) return redacted(part, names)
  return mapFields(part, (name, field) => {
    if (name === 'error') return inError(field, names)
    if (name === 'stack') return inStack(field, names)
    if (name === 'event' && isPlain(field)) return { ...(redacted(field, names) as object), type: field.type }
    return PAYLOADS.has(name) ? redacted(field, names) : inCommand(field, names)
  })
}

/** Redacts an error, but keeps its name. */
function inError(error: unknown, names: Names): unknown {
  const hidden = redacted(error, names)
  if (!isPlain(error) || typeof error.name !== 'string' || typeof error.message !== 'string') return hidden
  return { ...(hidden as object), name: error.name }
}
