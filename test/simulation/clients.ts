/**
 * Simulated clients. They send each order, and retry with the same id if no answer arrives. Sometimes they repeat an
 * answered order, or reuse its id for another event. All answers are recorded.
 */
import type { AnyActorLogic } from 'xstate'
import { PerdureError } from '#actors/errors/errors.ts'
import type { Runtime } from '#runtime/api/client/types.ts'
import type { ActorHandle } from '#runtime/core/handle/types.ts'
import { type ClientCommand, commandsFor } from './client-commands.ts'
import type { Definitions } from './definitions.ts'
import type { Plan } from './plan.ts'
import type { Random } from './random.ts'
import type { Owner, Scheduler } from './scheduler.ts'

/** The answer to one submission of an order. */
export interface ClientReply {
  readonly sentStep: number
  readonly step: number
  readonly process: object
  readonly position: number
  readonly duplicate: boolean
  readonly created?: boolean
  /** The state after the command, if the client asked for it. */
  readonly seen?: ObservedState
}

export interface ObservedState {
  readonly seq: number
  readonly value: unknown
  readonly context: unknown
  readonly status: string
}

export interface Submission {
  readonly order: ClientCommand
  readonly address: string
  readonly answers: ClientReply[]
  /** The error code of its final refusal. */
  refused?: string
  /** The client has given up and will not retry. */
  abandoned: boolean
  /** Other payloads that were tried under its id. */
  conflicts: number
  /** Nobody waits for the answer. */
  readonly wantsNoReply?: boolean
}

interface ClientProcess extends Owner {
  readonly runtime: Runtime
}

export interface ClientDeps {
  readonly scheduler: Scheduler
  readonly random: Random
  readonly definitions: Definitions
  process(): ClientProcess | undefined
  /** Called for each answer. The entry that it refers to must be durable. */
  answered(given: Submission, answer: ClientReply): void
  trace(what: string): void
  fail(what: string): void
}

/** Error codes after which a client retries with the same id. */
export const AGAIN: ReadonlySet<string> = new Set(['Unavailable', 'Overloaded', 'Timeout', 'JournalFull'])
/** Error codes that refuse an order permanently. */
export const REFUSALS: ReadonlySet<string> = new Set(['NotFound', 'NotHandled', 'StepFailed'])

export class Clients {
  readonly given: Submission[]
  readonly #deps: ClientDeps
  /** Once true, clients no longer abandon orders or repeat answered ones. */
  patient = false

  constructor(deps: ClientDeps, plan: Plan) {
    this.#deps = deps
    this.given = commandsFor(deps.random, plan.orders, plan.poisonous).map(order => ({
      order,
      address: `${order.intent.to}/${order.key}`,
      answers: [],
      abandoned: false,
      conflicts: 0,
    }))
    for (const [at, one] of this.given.entries()) {
      const delayMs = at < 3 ? deps.random.between(0, 100) : deps.random.between(0, plan.busyMs)
      deps.scheduler.schedule(delayMs, () => this.#give(one))
    }
  }

  /** Orders that are not yet answered, refused or abandoned. */
  get open(): readonly Submission[] {
    return this.given.filter(one => one.answers.length === 0 && one.refused === undefined && !one.abandoned)
  }

  #later(one: Submission): void {
    const { scheduler, random } = this.#deps
    if (!this.patient && random.chance(0.1)) {
      one.abandoned = true
      return
    }
    scheduler.schedule(random.between(1, 400), () => this.#give(one))
  }

  #give(one: Submission): void {
    const { scheduler, trace } = this.#deps
    const process = this.#deps.process()
    if (process === undefined) {
      scheduler.schedule(this.#deps.random.between(100, 2_000), () => this.#give(one))
      return
    }
    const sentStep = scheduler.steps
    trace(`client: ${one.order.id} to ${one.address} ${JSON.stringify(one.order.intent)}`)
    let isGivenUp = false
    // Retry after a timeout: a process that died never answers.
    const stopWaiting = scheduler.schedule(this.#deps.random.between(500, 8_000), () => {
      isGivenUp = true
      this.#later(one)
    })
    give(process.runtime, this.#deps.definitions, one.order).then(
      result => {
        stopWaiting()
        this.#answered(one, { ...result, sentStep, step: scheduler.steps, process })
      },
      (error: unknown) => {
        stopWaiting()
        if (!isGivenUp) this.#failed(one, error)
      },
    )
  }

  #answered(one: Submission, answer: ClientReply): void {
    const { random, scheduler, trace } = this.#deps
    trace(`client: ${one.order.id} at ${answer.position}${answer.duplicate ? ' again' : ''}`)
    one.answers.push(answer)
    this.#deps.answered(one, answer)
    if (this.patient || one.answers.length > 3) return
    if (random.chance(0.15)) scheduler.schedule(random.between(0, 2_000), () => this.#give(one))
    if (random.chance(0.05)) scheduler.schedule(random.between(0, 500), () => this.#misuse(one))
  }

  #failed(one: Submission, error: unknown): void {
    const { trace, fail } = this.#deps
    if (!(error instanceof PerdureError)) return fail(`${one.order.id}: ${String(error)}`)
    trace(`client: ${one.order.id}: ${error.code}`)
    if (AGAIN.has(error.code)) {
      if (one.answers.length === 0) this.#later(one)
    } else if (one.answers.length > 0 || !REFUSALS.has(error.code))
      fail(`${one.order.id} to ${one.address} was answered before and is now refused: ${error.message}`)
    else one.refused = error.code
  }

  /** Reuses the order's id for another event, or sends a reserved event type. Both must be refused. */
  #misuse(one: Submission): void {
    const { definitions, random, fail, trace } = this.#deps
    const process = this.#deps.process()
    if (process === undefined || one.answers.at(-1)?.duplicate === undefined) return
    if (one.answers[0]?.created === false) return
    const handle = handleOf(process.runtime, definitions, one.order) as ActorHandle<AnyActorLogic, unknown>
    const reserved = random.chance(0.3)
    const event = reserved ? { type: 'xstate.init' } : { type: 'DANCE', instead: one.conflicts++ }
    const expected = reserved ? 'InvalidEvent' : 'IdConflict'
    trace(`client: misuses ${one.order.id}, expects ${expected}`)
    handle.send(event as never, { id: one.order.id }).then(
      () => fail(`${one.order.id}: ${JSON.stringify(event)} under its id was taken, expected ${expected}`),
      (error: { code?: string }) => {
        if (error.code !== expected && !AGAIN.has(String(error.code)))
          fail(`${one.order.id}: misuse ended in ${error.code}, expected ${expected}`)
      },
    )
  }
}

type Result = Pick<ClientReply, 'position' | 'duplicate' | 'created' | 'seen'>

async function give(runtime: Runtime, definitions: Definitions, order: ClientCommand): Promise<Result> {
  const { id, intent, asks } = order
  // The actor's type varies by order, so the handle is untyped; `wish.to` selects the matching definition.
  const handle = handleOf(runtime, definitions, order) as ActorHandle<AnyActorLogic, unknown>
  if ('start' in intent) {
    const started = await handle.start(intent.start as never, { id })
    const { position, duplicate, created } = started
    return { position, duplicate, created, seen: seenOf(started.snapshot) }
  }
  const delay = 'delayMs' in intent && intent.delayMs !== undefined ? { delayMs: intent.delayMs } : {}
  if (!asks || 'delayMs' in delay) {
    const { position, duplicate } = await handle.send(intent.event as never, { id, ...delay })
    return { position, duplicate }
  }
  const { position, duplicate, snapshot } = await handle.ask(intent.event as never, { id })
  return { position, duplicate, seen: seenOf(snapshot) }
}

function handleOf(runtime: Runtime, definitions: Definitions, { intent, key }: ClientCommand): unknown {
  return runtime.actor(definitions[intent.to] as never, key)
}

function seenOf(snapshot: unknown): ObservedState {
  const { seq, value, context, status } = snapshot as ObservedState
  return { seq, value, context, status }
}
