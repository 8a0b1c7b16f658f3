/** One run of a plan: the host, the outside world, and the notes on what clients were told and what operators asked for. */
import type { ActorHandle, AnyDefinition, Consumer } from '#runtime/index.ts'
import type { Books, Code, Published } from './actors/parts.ts'
import type { Node, RootType } from './actors/programs.ts'
import type { Host } from './hosts.ts'
import type { Outside } from './outside.ts'

export interface Actor {
  readonly type: RootType
  readonly key: string
  readonly program: readonly Node[]
}

export interface Answer {
  /** `refused` promises that the request has no effect; `unknown` promises nothing. */
  told: 'waiting' | 'acknowledged' | 'refused' | 'unknown'
  reply?: unknown
  /** Whether the receipt had `handled: false`. The event can then be found, but must have no effect. */
  isIgnored?: boolean
}

export interface Request {
  readonly actor: Actor
  readonly verb: 'start' | 'send' | 'ask' | 'call' | 'batch'
  /** Its id, and the name of its event. */
  readonly name: string
  /** One for each time that it was made. */
  readonly answers: Answer[]
  /** Whether an asynchronous schema checks its event. */
  isSlow?: boolean
  /** Whether it is made by `perdure/client`, which loses the first response. */
  isFromWeb?: boolean
  /** The request that its client made just before, and did not wait for. */
  follows?: Request | undefined
  /** Whether it was sent to a failed actor that no operator has touched since. */
  isToFailed?: boolean
  /** Whether it was committed to the outbox, or published to the stream. */
  outlastsRestore?: boolean
  /** Whether an operator went back to a time before it. */
  isUndone?: boolean
}

export interface State {
  readonly status: string
  readonly seq: number
  readonly context: Books
  readonly error?: { readonly name: string; readonly message: string }
}

export const secretOf = ({ key }: Actor): string => `the ${key} secret`
export const idOf = ({ type, key }: Actor): string => `${type}/${key}`
export const groupOf = (index: number): string => `group-${index}`

/** The part of a plan that says which actors and consumers there are. */
interface Cast {
  readonly actors: readonly Actor[]
  readonly groups: readonly RootType[]
  readonly gatherMs?: number
}

export class Scene {
  readonly host: Host
  readonly outside: Outside
  readonly actors: readonly Actor[]
  /** The type that each consumer group reads. */
  readonly groups: readonly RootType[]
  readonly requests: Request[] = []
  /** For each reset and restore, which business steps it asked to run again. */
  readonly reruns: ((step: string) => boolean)[] = []
  /** For each termination, reset and restore, whose cleanup it may skip. */
  readonly skippedCleanups: ((step: string) => boolean)[] = []
  /** The keys of orders that were started again after a restore, which gives them no new idempotency keys. */
  readonly startedAgain: string[] = []
  /** The actors that an operator has ever quarantined. */
  readonly quarantined = new Set<Actor>()
  readonly erased = new Set<Actor>()
  /** The numbers of mails at which a restore took the consumer groups back. */
  readonly restoredAtMails: number[] = []
  /** Broken promises that a row has seen. */
  readonly findings: string[] = []
  backup: { path: string; code: Code; calls: number; acknowledged: Request[] } | undefined
  /** The newest version that was deployed. */
  version: Code['version'] = 1
  /** Whether a deploy of changed code was accepted. */
  hasRunChanges = false
  passedMs = 0
  readonly #gatherMs: number
  #consumers: Consumer[] = []
  #ids = 0

  constructor(host: Host, outside: Outside, { actors, groups, gatherMs = 0 }: Cast) {
    this.host = host
    this.outside = outside
    this.actors = actors
    this.groups = groups
    this.#gatherMs = gatherMs
  }

  newId(prefix: string): string {
    return `${prefix}${++this.#ids}`
  }

  handle({ type, key }: Actor): ActorHandle<AnyDefinition['machine'], unknown> {
    return this.host.client.actor(this.host.definitions[type], key)
  }

  async stateOf(actor: Actor, atSeq?: number): Promise<State | undefined> {
    return (await this.handle(actor).getSnapshot(atSeq === undefined ? {} : { atSeq })) as State | undefined
  }

  /** A GET, or with a body a POST, on the HTTP API. */
  http<Body>(route: string, body?: object): Promise<Body> {
    // A start that may be repeated needs an id.
    const needsId = this.host.kind === 'cluster' && route.includes('/start')
    const init = body && {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...(needsId && { 'idempotency-key': 'start' }) },
      body: JSON.stringify(body),
    }
    return this.host.retried(async () => {
      const response = await this.host.client.fetch(new globalThis.Request(`http://localhost${route}`, init))
      const reply: unknown = await response.json()
      if (response.ok) return reply as Body
      const { code, retryable, actorId } = Object(Object(reply).error)
      throw Object.assign(new Error(`${route}: ${JSON.stringify(reply)}`), { code, retryable, actorId })
    })
  }

  async startConsumers(): Promise<void> {
    for (const [index, type] of this.groups.entries()) {
      const name = groupOf(index)
      const group = await this.host.client.consumerGroup(name, this.host.definitions[type], { from: 'start' })
      const consumer = group.consume(
        ({ event, key, seq, idempotencyKey }) =>
          this.outside.mail({
            group: name,
            actor: key,
            name: (event as Published).name,
            seq,
            key: idempotencyKey,
          }),
        { retry: { attempts: 2, initialMs: 1 }, gatherMs: this.#gatherMs },
      )
      this.#consumers.push(consumer)
    }
  }

  /** For work that replaces the client, or lets much time pass, during which a consumer would only poll. */
  async withoutConsumers<Result>(work: () => Promise<Result>): Promise<Result> {
    await this.host.awaited(Promise.all(this.#consumers.splice(0).map(consumer => consumer.stop())))
    const result = await work()
    await this.startConsumers()
    return result
  }
}

export async function queuedFor(scene: Scene, address: string): Promise<number> {
  const { system } = await scene.http<{
    system: { queuedEvents?: { longest: { actor: string; count: number }[] } }
  }>('/system')
  return system.queuedEvents?.longest.find(({ actor }) => actor === address)?.count ?? 0
}
