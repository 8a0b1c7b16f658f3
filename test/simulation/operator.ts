/**
 * A simulated operator, who redrives or drops random dead letters. A settled letter must stay gone, also after a crash;
 * a letter remains if the request was refused or lost in a crash. The operator also quarantines random actors, and
 * releases them at the latest when the run winds down.
 */
import { DeadLetterNotFoundError, PerdureError } from '#actors/errors/errors.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import type { Random } from './random.ts'
import type { Owner, Scheduler } from './scheduler.ts'

/** The parts of a runtime that an operator uses. */
export type Operated = Pick<EmbeddedRuntime, 'shard' | 'api' | 'service'>

export interface OperatorDeps {
  readonly scheduler: Scheduler
  readonly random: Random
  process(): (Owner & { readonly runtime: Operated }) | undefined
  count(what: string): void
  trace(what: string): void
  fail(what: string): void
}

/** The most dead letters or actors in one listing. */
const DESK_MAX = 100
/** The least number of checks for quarantined actors at the end, 200 ms apart: a last quarantine may still be in flight. */
const LAST_LOOKS = 10

export class Operator {
  readonly #deps: OperatorDeps
  readonly #settled = new Set<string>()
  #isOff = false

  constructor(deps: OperatorDeps, untilMs: number) {
    this.#deps = deps
    for (let looks = deps.random.between(0, 12); looks > 0; looks--)
      deps.scheduler.schedule(deps.random.between(0, untilMs * 2), () => this.#look())
    for (let times = deps.random.between(0, 4); times > 0; times--)
      deps.scheduler.schedule(deps.random.between(0, untilMs), () => this.#quarantine())
  }

  /** Stops operating, and releases all quarantined actors. */
  leave(): void {
    this.#isOff = true
    this.#releaseAll(LAST_LOOKS)
  }

  #quarantine(): void {
    const { random, scheduler } = this.#deps
    const runtime = this.#deps.process()?.runtime
    if (runtime === undefined || this.#isOff) return
    const roots = runtime.shard.journal.list({ roots: true, status: 'active', limit: DESK_MAX })
    if (roots.length === 0) return
    const { address } = random.pick(roots)
    this.#rest(runtime.api.quarantine({ address, reason: 'by chance' }), `quarantine ${address}`)
    scheduler.schedule(random.between(0, 3_000), () => this.#release(address))
  }

  /** Retries until the release is confirmed: otherwise actors that wait for this one would wait forever. */
  #release(address: string): void {
    const { scheduler } = this.#deps
    const runtime = this.#deps.process()?.runtime
    if (this.#isOff) return
    if (runtime === undefined) return void scheduler.schedule(200, () => this.#release(address))
    const stopWaiting = scheduler.schedule(1_000, () => this.#release(address))
    const released = runtime.api.release({ address })
    released.then(stopWaiting, () => {})
    this.#rest(released, `release ${address}`)
  }

  #releaseAll(looks: number): void {
    const runtime = this.#deps.process()?.runtime
    const resting = runtime?.shard.journal.list({ roots: true, quarantined: true, limit: DESK_MAX })
    for (const { address } of resting ?? [])
      if (runtime !== undefined) this.#rest(runtime.api.release({ address }), `release ${address}`)
    if (resting?.length !== 0 || looks > 1)
      this.#deps.scheduler.schedule(200, () => this.#releaseAll(looks - 1))
  }

  #rest(order: Promise<unknown>, what: string): void {
    const { count, trace, fail } = this.#deps
    trace(`operator: ${what}`)
    order.then(
      () => count(`operator ${what.split(' ')[0]}`),
      (error: unknown) => {
        if (!(error instanceof PerdureError)) return fail(`${what}: ${String(error)}`)
        trace(`operator: ${what}: ${error.code}`)
      },
    )
  }

  #look(): void {
    const { random, trace, fail } = this.#deps
    const process = this.#deps.process()
    if (process === undefined || this.#isOff) return
    const { runtime } = process
    const letters = runtime.shard.journal.deadLetters(undefined, DESK_MAX)
    for (const { id } of letters)
      if (this.#settled.has(id)) fail(`letter ${id} was settled, and is there again`)
    // Redriving the poison command would kill the process again, and redriving an invalid one would bypass validation.
    const harmless = letters.filter(({ command }) => !/^(poison|broken)/.test(command.commandId))
    if (harmless.length === 0) return
    const { id, command } = random.pick(harmless)
    const type = random.chance(0.7) ? 'redrive' : 'drop'
    trace(`operator: ${type} ${id}, ${command.commandId} to ${command.target}`)
    for (let times = random.pick([1, 1, 2]); times > 0; times--) this.#order(runtime, { type, letter: id })
  }

  #order(runtime: Operated, order: { type: 'redrive' | 'drop'; letter: string }): void {
    const { count, trace, fail } = this.#deps
    const { letter } = order
    const isGone = (how: string) => {
      trace(`operator: ${letter} ${how}`)
      count(`letter ${how}`)
      this.#settled.add(letter)
    }
    runtime.service.resolveDeadLetter(order).then(
      ({ handled }) =>
        isGone(order.type === 'drop' ? 'dropped' : handled ? 'redriven' : 'redriven for nothing'),
      (error: unknown) => {
        if (!(error instanceof PerdureError)) return fail(`${order.type} of ${letter}: ${String(error)}`)
        if (error instanceof DeadLetterNotFoundError) return count('letter gone')
        if (error.code === 'StepFailed') return isGone('redriven in vain')
        trace(`operator: ${letter} ${error.code}`)
        count(`letter refused: ${error.code}`)
      },
    )
  }
}
