/**
 * The permissions that a request needs: one for each actor, or type of actors, that it reads or changes, also indirectly.
 *
 * Invariant: a permission has a type or key only if the request cannot reach beyond it.
 */

import { type Api, type VerbName, verbOf } from '#actors/contract/contract.ts'
import { COMPUTED_QUEUE } from '#actors/contract/queues.ts'
import type { Role } from '#actors/contract/schema.ts'
import type { TypeView } from '#actors/contract/views.ts'
import { checkedAddresses } from '#actors/contract/waits.ts'
import { type Address, addressOf, idOf, parentOf, rootOf, typeOf } from '#actors/model/address.ts'
import { readAttemptToken } from '#actors/model/attempt-token.ts'
import { startSnapshotIn } from '#actors/model/start-snapshot.ts'
import { defined } from '#actors/util/defined.ts'
import type { IndirectEffect } from '#runtime/core/handle/built-in-type.ts'
import { BUILT_IN_TYPES } from '#runtime/features/requests.ts'

/** The permission that a request needs, as it is passed to `authorize`. */
export interface Permission {
  /** A verb of the HTTP API, such as `get`, `send` or `terminate`; or `blob`, `metrics`, `openapi` or `caller`. */
  readonly verb: string
  /** The role that the verb needs. */
  readonly role: Role
  /**
   * The type of the actors that the request concerns. It is absent if the request is about all types, or about no
   * actor.
   */
  readonly type?: string
  /**
   * The key of the root actor that the request concerns. It is absent if the request is about all actors of the type.
   */
  readonly key?: string
  /** For `poll`: the name of the queue. */
  readonly queue?: string
}

export type KnownType = Pick<TypeView, 'type' | 'queues'>

interface PermissionDeps {
  readonly api: Api
  types(): Promise<readonly KnownType[]>
}

type Fields = Readonly<Record<string, unknown>>

/** Verbs without a type that return numbers and definitions, but nothing of an actor. */
const ABOUT_NO_ACTOR: ReadonlySet<string> = new Set(['describe', 'stats', 'compact'])

/** Yields the permissions that a request needs, one at a time, so that nothing more is looked up after a refusal. */
export async function* permissionsFor(
  name: VerbName,
  input: Fields,
  deps: PermissionDeps,
): AsyncGenerator<Permission> {
  // A hook that knows `list`, `count` and `select` by name also decides the verbs that show the same.
  if (name === 'countBy') return yield* permissionsFor('count', input, deps)
  if (name === 'page') {
    if (input.select !== undefined) yield* permissionsFor('select', { type: input.type }, deps)
    return yield* permissionsFor('list', input, deps)
  }
  const asked = { verb: name, role: verbOf(name).role }
  if (name === 'poll') return yield* onQueue({ ...asked, queue: String(input.queue) }, deps)
  const actors = await actorsOf(name, input, deps.api)
  for (const address of actors) yield* onActor(name, address, input, deps)
  // Resuming a failed actor also needs the permissions of `reset`.
  if (name === 'retry' && input.resume === true) yield* permissionsFor('reset', input, deps)
  // Whoever starts from a snapshot chooses the actor's state.
  if ([input.input, Object(input.start).input].some(given => startSnapshotIn(given) !== undefined))
    yield* permissionsFor('reset', { address: input.address }, deps)
  // A request needs further permissions only if it names a type, or no actor at all, as `list` does.
  if (actors.length > 0 && input.type === undefined) return
  const { type, key } = input as Pick<Permission, 'type' | 'key'>
  if (type !== undefined && type !== '') yield { ...asked, type, ...defined({ key }) }
  else if (ABOUT_NO_ACTOR.has(name)) yield asked
  else yield* onAllTypes(asked, deps)
}

/** The fields of bodies that name actors. */
const ACTOR_FIELDS: readonly string[] = ['addresses', 'reports']

/**
 * Returns whether even the first permission of a request depends on its body. That is so if the body names the actors,
 * or if the request goes to a built-in actor, where the body says which other actors are affected.
 * @param head the input without the fields of the body
 */
export function needsBody(name: VerbName, head: Fields): boolean {
  if (typeof head.address !== 'string')
    return ACTOR_FIELDS.some(field => verbOf(name).http.body?.fields.includes(field))
  return BUILT_IN_TYPES.has(typeOf(head.address))
}

/** Returns the actors that a request names by an address, by an attempt's token, or by a dead letter's id. */
async function actorsOf(name: VerbName, input: Fields, api: Api): Promise<readonly Address[]> {
  const { address = input.ofActor, token, reports, key, id } = input
  if (name === 'fork' && key !== undefined)
    return [address as Address, addressOf(idOf(address as Address).type, key as string)]
  if (name === 'whyEach') return checkedAddresses(input.addresses)
  if (typeof address === 'string') return [address]
  if (typeof token === 'string') return [readAttemptToken(token).actor]
  if (Array.isArray(reports)) return [...new Set(reports.map(report => actorOfReport(report)))]
  if (!verbOf(name).http.path.startsWith('/dead-letters/:id')) return []
  const letter = await api.deadLetter({ id: id as string })
  return letter === undefined ? [] : [letter.address]
}

/**
 * Returns the actor of a worker's report. An invalid token fails the request, as in the verb.
 * @throws InvalidKeyError
 */
function actorOfReport(report: unknown): Address {
  const { token } = Object(report)
  return readAttemptToken(typeof token === 'string' ? token : '').actor
}

/** Yields the permission for all types, and then one for each type, since a hook may list the types that it refuses. */
async function* onAllTypes(asked: Permission, { types }: PermissionDeps): AsyncGenerator<Permission> {
  yield asked
  for (const { type } of await types()) yield { ...asked, type }
}

/**
 * Yields a poll's permission for each type that may use the queue. That includes the types that compute the name of a
 * queue from an input (`COMPUTED_QUEUE`). If no type is known to use it, the poll needs the permission for all types.
 */
async function* onQueue(asked: Permission, deps: PermissionDeps): AsyncGenerator<Permission> {
  const users = (await deps.types()).filter(
    ({ queues = {} }) => Object.hasOwn(queues, asked.queue!) || Object.hasOwn(queues, COMPUTED_QUEUE),
  )
  if (users.length === 0) yield* onAllTypes(asked, deps)
  for (const { type } of users) yield { ...asked, type }
}

/** Stands for an effect that is not known. The caller must then be allowed to terminate any actor. */
const ANYTHING: IndirectEffect = { verb: 'terminate', role: 'operate' }

/**
 * Yields the permissions for a request about one actor. A built-in actor, such as a schedule or a batch, works on
 * actors of other types, so the caller also needs the permissions for those types.
 */
async function* onActor(
  name: VerbName,
  address: Address,
  input: Fields,
  deps: PermissionDeps,
): AsyncGenerator<Permission> {
  const { role, onlyStops } = verbOf(name)
  const own = { verb: name, role, ...idOf(rootOf(address)) }
  const builtIn = BUILT_IN_TYPES.get(own.type)
  // A verb that can only stop a built-in actor's work does nothing to the other types.
  if (builtIn === undefined || onlyStops) return yield own
  if (role === 'view') {
    yield own
    for (const type of await builtIn.subjectsOf(rootOf(address), deps.api))
      yield { verb: name, role, ...defined({ type }) }
    return
  }
  // Only the effect of an application's command to the root can be foreseen. Other requests count as `ANYTHING`.
  const isCommand = role === 'act' && parentOf(address) === undefined
  const command = {
    address,
    input: Object(input.input ?? Object(input.start).input),
    event: input.event === undefined ? undefined : Object(input.event),
  }
  const known = isCommand ? await builtIn.effectOf(command, deps.api) : undefined
  const { types, alsoVerbs = [], ...effect } = known ?? ANYTHING
  yield { ...own, role: effect.role }
  // A batch on schedules, or a schedule of batches, can lead to any operation.
  if (types?.every(type => typeof type === 'string' && !BUILT_IN_TYPES.has(type)))
    for (const type of new Set(types as string[]))
      for (const verb of [effect.verb, ...alsoVerbs]) yield { ...effect, verb, type }
  else yield* onAllTypes(ANYTHING, deps)
}
