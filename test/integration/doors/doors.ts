/** The ways in which a request reaches a runtime: HTTP, the control socket and a handle, of the runtime itself and of a client. */
import { type VerbName, verbOf } from '#actors/contract/contract.ts'
import { limitsWith } from '#actors/limits/limits.ts'
import type { BaseClient } from '#runtime/api/client/base-client.ts'
import { controlApi } from '#runtime/api/control/control-api.ts'
import { writeRequest } from '#runtime/api/http/write-request.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { callByName } from '#runtime/core/views/forwarding-api.ts'
import { type Client, connect, type RuntimeOptions } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { chat } from '#test/support/sized/actors.ts'
import { memberLimits, TIMEOUT_MS } from '#test/support/timeouts.ts'
import type { Fields } from './cases.ts'
import { type Host, order, parcel } from './subjects.ts'

export interface Answer {
  readonly status?: number
  readonly value?: unknown
  readonly code?: string
  readonly retryable?: boolean
  readonly message?: string
}

export interface Door {
  readonly kind: 'http' | 'socket' | 'handle'
  readonly name: string
  readonly host: Host
  has(verb: VerbName): boolean
  /** Only HTTP knows roles. */
  request(verb: VerbName, input: Fields, role?: string): Promise<Answer>
}

type Way = Pick<Door, 'kind' | 'has' | 'request'>
type Reaching = Pick<Client, 'fetch' | 'actor'>

const authorize: RuntimeOptions['authorize'] = (request, { role }) => {
  const given = (request as Request).headers.get('x-role')
  if (given === 'nobody') return undefined
  if (given === 'grant') return { caller: 'ann', events: ['ADD'], selectors: ['sum'] }
  return (given === 'all' || given === role) && 'ann'
}

/** Starts an embedded runtime, or with `servers` a member. */
export async function openDoors(servers?: string): Promise<{ doors: Door[]; close(): Promise<void> }> {
  const { path, remove } = temporaryDirectory()
  const limits = { ...memberLimits, remoteReplyMsMax: TIMEOUT_MS, leaveMsMax: 100 }
  const options = { actors: [order, chat], authorize, limits, logger: { warn() {}, error() {} } }
  const runtime = await startRuntime({
    ...options,
    path,
    ...(servers && { cluster: { servers, shards: 1 } }),
  })
  const client = await connect({ ...options, ...(servers ? { servers } : { path }) })
  const socket = controlApi({ path, clock: new SystemClock(), limits: limitsWith(limits) })
  const bySocket: Way = {
    kind: 'socket',
    has: verb => verbOf(verb).stream === undefined,
    request: (verb, input) => outcomeOf(() => callByName(socket, verb, input)),
  }
  const host = { runtime, api: (runtime as unknown as BaseClient).api }
  const named = (owner: string) => (way: Way) => ({ ...way, host, name: `${owner} ${way.kind}` })
  const name = servers ? 'member' : 'embedded'
  return {
    doors: [
      ...[byHttp(runtime), bySocket, byHandle(runtime)].map(named(name)),
      ...[byHttp(client), byHandle(client)].map(named(`${name}'s client`)),
    ],
    async close() {
      socket.close()
      await client.close()
      await runtime.stop().finally(remove)
    },
  }
}

function failure(error: unknown): Answer {
  const { code, name, retryable, message } = Object(error)
  return { code: code ?? name, retryable, message }
}

async function outcomeOf(call: () => unknown): Promise<Answer> {
  try {
    const value = await call()
    if (!(Symbol.asyncIterator in Object(value))) return { value }
    const items: unknown[] = []
    for await (const item of value as AsyncIterable<unknown>) items.push(item)
    return { value: items }
  } catch (error) {
    return failure(error)
  }
}

function byHttp(to: Reaching): Way {
  const request: Way['request'] = async (verb, input, role = 'all') => {
    const { method, target, headers, body } = writeRequest(verb, input)
    const all = { ...headers, 'x-role': role, 'content-type': 'application/json' }
    const response = await to.fetch(
      new Request(`http://localhost${target}`, { method, headers: all, body: JSON.stringify(body) }),
    )
    const { status, ok } = response
    if (ok && verbOf(verb).stream !== undefined) return response.body!.cancel().then(() => ({ status }))
    const value = Object(await response.json())
    return { status, ...(ok ? { value } : failure(value.error)) }
  }
  return { kind: 'http', has: () => true, request: (...given) => request(...given).catch(failure) }
}

type Call = readonly [method: string, ...values: unknown[]]

/** The methods that do not have their verb's name, and take its required fields followed by the others. */
const IRREGULAR: Partial<Record<VerbName, (input: Fields) => Call>> = {
  start: ({ input, ...options }) => ['start', input, options],
  get: options => ['getSnapshot', options],
  history: ({ after }) => ['history', { afterSeq: after }],
  reset: options => ['reset', options],
  retry: options => ['retry', { resume: false, ...options }],
  settle: ({ call, ...options }) => ['settle', call, options],
  select: ({ selector }) => ['select', selector],
  selectWith: ({ selector, argument }) => ['select', selector, argument],
}

function callOf(verb: VerbName, { start, ...input }: Fields): Call {
  const required = verbOf(verb).input.required.filter(name => name !== 'address')
  const options = Object.fromEntries(Object.entries(input).filter(([name]) => !required.includes(name)))
  if (start !== undefined) options.start = Object(start).input
  return IRREGULAR[verb]?.(input) ?? [verb, ...required.map(name => input[name]), options]
}

function byHandle(to: Reaching): Way {
  return {
    kind: 'handle',
    has: verb => verbOf(verb).stream === undefined && callOf(verb, {})[0] in to.actor(order, 'any'),
    request(verb, { address, ...input }) {
      const [, key, child] = String(address).split('/')
      const root = to.actor(order, key!)
      const actor = Object(child === undefined ? root : root.child(parcel, child))
      const [method, ...values] = callOf(verb, input)
      return outcomeOf(() => actor[method](...values))
    },
  }
}
