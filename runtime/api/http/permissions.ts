/**
 * The permissions that a request needs: one for each actor, or type of actors, that it reads or changes, also indirectly.
 *
 * Invariant: a permission has a type or key only if the request cannot reach beyond it.
 */

import { type Api, type VerbName, verbOf } from '../../../actors/contract/contract.js'
import { COMPUTED_QUEUE } from '../../../actors/contract/queues.js'
import type { Role } from '../../../actors/contract/schema.js'
import type { TypeView } from '../../../actors/contract/views.js'
import { checkedAddresses } from '../../../actors/contract/waits.js'
import { type Address, addressOf, idOf, parentOf, rootOf } from '../../../actors/model/address.js'
import { readAttemptToken } from '../../../actors/model/attempt-token.js'
import { defined } from '../../../actors/util/defined.js'
import { BATCH_TYPE } from '../../features/batches/batch-workflow.js'
import { GROUP_TYPE } from '../../features/consumer-groups/group-actor.js'
import { SCHEDULE_TYPE } from '../../features/schedules/schedule-actor.js'

/** What `authorize` is asked for. */
export interface Permission {
  /** A verb of the HTTP API, such as `get`, `send` or `terminate`; or `blob`, `metrics`, `openapi` or `caller`. */
  readonly verb: string
  readonly role: Role
  /** The type of the actors. Absent: the request is about all types, or about no actor. */
  readonly type?: string
  /** The key of the root actor. Absent: the request is about all actors of the type. */
  readonly key?: string
  /** For `poll`: the name of the queue. */
  readonly queue?: string
}

interface PermissionDeps {
  readonly api: Api
  types(): Promise<readonly TypeView[]>
}

type Fields = Readonly<Record<string, unknown>>

/** Verbs without a type that return numbers and definitions, but nothing of an actor. */
const ABOUT_NO_ACTOR: ReadonlySet<string> = new Set(['describe', 'stats', 'compact'])

/** Lazy, so that nothing is looked up after a refusal. */
export async function* permissionsFor(
  name: VerbName,
  input: Fields,
  deps: PermissionDeps,
): AsyncGenerator<Permission> {
  const asked = { verb: name, role: verbOf(name).role }
  if (name === 'poll') return yield* onQueue({ ...asked, queue: String(input.queue) }, deps)
  const actors = await actorsOf(name, input, deps.api)
  for (const address of actors) yield* onActor(name, address, input, deps)
  if (name === 'retry' && input.resume === true) yield* permissionsFor('reset', input, deps)
  if (actors.length > 0 && input.type === undefined) return
  const { type, key } = input as Pick<Permission, 'type' | 'key'>
  if (type !== undefined && type !== '') yield { ...asked, type, ...defined({ key }) }
  else if (ABOUT_NO_ACTOR.has(name)) yield asked
  else yield* onAllTypes(asked, deps)
}

async function actorsOf(name: VerbName, input: Fields, api: Api): Promise<readonly Address[]> {
  const { address = input.ofActor, token, reports, key, id } = input
  if (name === 'fork') return [address as Address, addressOf(idOf(address as Address).type, key as string)]
  if (name === 'whyEach') return checkedAddresses(input.addresses)
  if (typeof address === 'string') return [address]
  if (typeof token === 'string') return [readAttemptToken(token).actor]
  if (Array.isArray(reports)) return [...new Set(reports.flatMap(report => actorOfReport(report)))]
  if (!verbOf(name).http.path.startsWith('/dead-letters/:id')) return []
  const letter = await api.deadLetter({ id: id as string })
  return letter === undefined ? [] : [letter.address]
}

/** A report with an invalid token gets an error of its own. */
function actorOfReport(report: unknown): Address[] {
  try {
    return [readAttemptToken(Object(report).token).actor]
  } catch {
    return []
  }
}

/** Each type is named too, for a hook that lists the types it refuses. */
async function* onAllTypes(asked: Permission, { types }: PermissionDeps): AsyncGenerator<Permission> {
  yield asked
  for (const { type } of await types()) yield { ...asked, type }
}

async function* onQueue(asked: Permission, deps: PermissionDeps): AsyncGenerator<Permission> {
  const users = (await deps.types()).filter(
    ({ queues = {} }) => Object.hasOwn(queues, asked.queue!) || Object.hasOwn(queues, COMPUTED_QUEUE),
  )
  if (users.length === 0) yield* onAllTypes(asked, deps)
  for (const { type } of users) yield { ...asked, type }
}

/** What a command to a built-in actor will do. Without `types`: to actors of any type. */
interface Effect extends Pick<Permission, 'verb' | 'role'> {
  readonly types?: readonly unknown[]
  readonly alsoVerbs?: readonly string[]
}

const ANYTHING: Effect = { verb: 'terminate', role: 'operate' }
const STOPPING: ReadonlySet<VerbName> = new Set([
  'cancel',
  'terminate',
  'quarantine',
  'erase',
  'dropDeadLetter',
])

async function* onActor(
  name: VerbName,
  address: Address,
  input: Fields,
  deps: PermissionDeps,
): AsyncGenerator<Permission> {
  const { role } = verbOf(name)
  const own = { verb: name, role, ...idOf(rootOf(address)) }
  if (!isBuiltIn(own.type) || STOPPING.has(name)) return yield own
  if (role === 'view') {
    yield own
    for (const type of await subjectsOf(rootOf(address), deps.api))
      yield { verb: name, role, ...defined({ type }) }
    return
  }
  const isCommand = role === 'act' && parentOf(address) === undefined
  const { types, alsoVerbs = [], ...effect } = isCommand ? await effectOf(address, input, deps.api) : ANYTHING
  yield { ...own, role: effect.role }
  // A batch on schedules, or a schedule of batches, can lead to any operation.
  if (types?.every(type => typeof type === 'string' && !isBuiltIn(type)))
    for (const type of new Set(types as string[]))
      for (const verb of [effect.verb, ...alsoVerbs]) yield { ...effect, verb, type }
  else yield* onAllTypes(ANYTHING, deps)
}

function isBuiltIn(type: string): boolean {
  return type === BATCH_TYPE || type === SCHEDULE_TYPE || type === GROUP_TYPE
}

/** The type whose actors a built-in actor counts, if it exists. Undefined where its history does not say. */
async function subjectsOf(address: Address, api: Api): Promise<(string | undefined)[]> {
  const actor = await api.get({ address })
  if (actor === undefined) return []
  const { plan, source } = Object(actor.context)
  if (idOf(address).type !== BATCH_TYPE) return [(plan ?? source)?.type]
  const [first] = await api.history({ address, limit: 1 }).catch(() => [])
  const { input, start } = Object(first?.command)
  return [(input ?? start?.input)?.query?.type]
}

async function effectOf(address: Address, request: Fields, api: Api): Promise<Effect> {
  const input = Object(request.input ?? Object(request.start).input)
  const event = Object(request.event)
  const { type } = idOf(address)
  if (type === BATCH_TYPE) {
    const [verb, ...others] = Object.keys(Object(input.order))
    if (request.event !== undefined || verb === undefined || others.length > 0) return ANYTHING
    const alsoVerbs =
      verb === 'retry' && input.query?.problem !== undefined ? ['reset', 'retryDeadLetter'] : []
    return {
      verb,
      alsoVerbs,
      role: verb === 'send' ? 'act' : 'operate',
      types: [input.query?.type, ...(await subjectsOf(address, api))],
    }
  }
  const stored = Object((await api.get({ address }))?.context)
  const typesIn = (...holders: unknown[]) =>
    holders.filter(holder => holder !== undefined).map(holder => Object(holder).type)
  if (type === SCHEDULE_TYPE) {
    const role =
      event.type === 'PAUSE' || event.type === 'RESUME' || event.type === 'REMOVE' ? 'operate' : 'act'
    return { verb: 'start', role, types: typesIn(stored.plan, input.plan, event.plan) }
  }
  const role = event.type === 'REMOVE' || 'moved' in event ? 'operate' : 'work'
  return { verb: 'eventLog', role, types: typesIn(stored.source, event.source) }
}
