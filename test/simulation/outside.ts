/**
 * The outside world of a simulation: a payment gateway that honours idempotency keys, a printer that does not, and a
 * record of custom actions. It survives the runtime's crashes: a request in flight takes effect, and its answer is
 * lost.
 *
 * Invariant: it knows nothing of the runtime except whether the caller is alive to receive an answer.
 */

import { PerdureError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import { readAttemptToken } from '#actors/model/attempt-token.ts'
import { completionCommand, recordHeartbeat, submitForAttempt } from '#runtime/core/handle/completing.ts'
import type { ActorService } from '#runtime/core/handle/service.ts'
import type { Random } from './random.ts'
import type { Owner, Scheduler } from './scheduler.ts'

/** The arguments of an activity call. */
export interface Request {
  readonly idempotencyKey: string
  readonly attempt: number
  readonly input: unknown
  readonly lastHeartbeat?: unknown
  readonly token: string
  elsewhere(): Promise<never>
}

/** A permanent effect on the outside world. */
export interface Effect {
  readonly key: string
  readonly input: string
  readonly receipt: string
  /** How often it was requested. */
  asked: number
}

type Behavior =
  'ok' | 'refuse' | 'breakBefore' | 'breakAfter' | 'hangBefore' | 'hangAfter' | 'late' | 'quick' | 'elsewhere'

const BEHAVIORS: Readonly<Record<Behavior, number>> = {
  ok: 10,
  quick: 4,
  refuse: 1,
  breakBefore: 2,
  breakAfter: 2,
  hangBefore: 1,
  hangAfter: 1,
  late: 1,
  elsewhere: 3,
}

export interface OutsideDeps {
  readonly scheduler: Scheduler
  readonly random: Random
  /** Kills the current process. */
  kill(): void
  /** The current process; undefined while there is none. */
  caller(): Owner | undefined
  /** The service that takes heartbeats and results of external work for an actor; undefined while there is none. */
  door(actor: Address): ActorService | undefined
  count(what: string): void
  trace(what: string): void
  fail(what: string): void
}

/** The record of all effects on the outside world, shared by all processes. */
export class EffectLedger {
  /** By idempotency key. */
  readonly ledger = new Map<string, Effect>()
  readonly declined = new Set<string>()
  /** How often each page was printed, by idempotency key. */
  readonly printed = new Map<string, number>()
  /** How often each custom action ran, by counter key and event id. */
  readonly acted = new Map<string, number>()
  /** Once true, the outside world neither fails nor hangs. */
  isReliable = false
}

/** One process's view of the outside world. */
export class Outside {
  readonly effects: EffectLedger
  readonly #deps: OutsideDeps

  constructor(deps: OutsideDeps, effects = new EffectLedger()) {
    this.#deps = deps
    this.effects = effects
  }

  /** Takes effect once for each idempotency key, however often it is called. */
  charge(request: Request): Promise<{ key: string; receipt: string }> {
    return this.#answer(request, 'charge', () => this.#enter(request))
  }

  /** Takes effect on every call. */
  print(request: Request): Promise<string> {
    return this.#answer(request, 'print', () => {
      const { idempotencyKey: key } = request
      this.effects.printed.set(key, (this.effects.printed.get(key) ?? 0) + 1)
      return `page ${key}`
    })
  }

  act(about: string): void {
    if (this.#deps.caller() === undefined) return
    this.effects.acted.set(about, (this.effects.acted.get(about) ?? 0) + 1)
  }

  /** Lets a step crash its process. */
  kill(): void {
    this.#deps.kill()
  }

  /** Simulates external work, which survives the process that handed it off: sends a few heartbeats, then the result. */
  #workElsewhere(request: Request, effect: () => unknown): void {
    const { scheduler, random } = this.#deps
    const { token, idempotencyKey: details } = request
    let left = random.between(0, 3)
    const goOn = () => {
      if (left-- > 0) {
        this.#say('beat', token, service => recordHeartbeat(service, { token, details }))
        scheduler.schedule(random.between(10, 1_500), goOn)
        return
      }
      const output = effect()
      // The result is sometimes lost.
      const parsed = readAttemptToken(token)
      const complete = async (service: ActorService) =>
        submitForAttempt(service, completionCommand(service, parsed, { token, output }), parsed.attempt)
      if (random.chance(0.8)) this.#say('done', token, complete, true)
    }
    scheduler.schedule(random.between(1, 120), goOn)
  }

  #say(
    what: string,
    token: string,
    say: (service: ActorService) => Promise<unknown>,
    isToBeHeard = false,
  ): void {
    const { scheduler, random, door, count, trace, fail } = this.#deps
    const { actor, attempt } = readAttemptToken(token)
    const name = `elsewhere: ${what} of attempt ${attempt} of ${actor}`
    const again = () => {
      if (isToBeHeard) this.#say(what, token, say, isToBeHeard)
    }
    const service = door(actor)
    if (service === undefined) {
      if (isToBeHeard) scheduler.schedule(random.between(50, 1_000), again)
      return
    }
    // Report the result again if no answer arrives.
    const stopWaiting = scheduler.schedule(4_000, again)
    trace(name)
    say(service).then(
      () => {
        stopWaiting()
        count(`elsewhere ${what}`)
      },
      (error: unknown) => {
        stopWaiting()
        const code = error instanceof PerdureError ? error.code : undefined
        trace(`${name}: ${code}`)
        if (code === 'NotFound') count(`elsewhere ${what} for nothing`)
        else if (error instanceof PerdureError && error.retryable)
          scheduler.schedule(random.between(50, 1_000), again)
        else fail(`${name}: ${String(error)}`)
      },
    )
  }

  #enter({ idempotencyKey: key, input, lastHeartbeat }: Request): { key: string; receipt: string } {
    const known = this.effects.ledger.get(key)
    const asked = JSON.stringify(input)
    if (known !== undefined && known.input !== asked)
      this.#deps.fail(`the key ${key} was used for ${known.input} and for ${asked}`)
    if (lastHeartbeat !== undefined && lastHeartbeat !== key)
      this.#deps.fail(`${key} was given the heartbeat of another: ${String(lastHeartbeat)}`)
    const effect = known ?? {
      key,
      input: asked,
      receipt: `receipt ${this.effects.ledger.size + 1}`,
      asked: 0,
    }
    effect.asked++
    this.effects.ledger.set(key, effect)
    return { key, receipt: effect.receipt }
  }

  #answer<Result>(request: Request, what: string, effect: () => Result): Promise<Result> {
    const { scheduler, random, trace } = this.#deps
    const caller = this.#deps.caller()
    if (caller === undefined) return new Promise(() => {})
    const behavior: Behavior = this.effects.isReliable
      ? random.pick(['ok', 'quick'])
      : random.weighted(BEHAVIORS)
    const travelMs = behavior === 'quick' ? 0 : random.between(1, 120)
    const answerMs = behavior === 'late' ? random.between(1_500, 4_000) : travelMs + random.between(0, 120)
    trace(`outside: ${what} ${request.idempotencyKey} attempt ${request.attempt} (${behavior})`)
    return new Promise((resolve, reject) => {
      const answer = (run: () => void) => scheduler.schedule(answerMs, run, caller)
      if (behavior === 'refuse' && what === 'charge' && !this.effects.ledger.has(request.idempotencyKey))
        this.effects.declined.add(request.idempotencyKey)
      if (this.effects.declined.has(request.idempotencyKey))
        return answer(() => reject(Object.assign(new Error('declined'), { code: 'Declined' })))
      if (behavior === 'breakBefore') return answer(() => reject(new Error('no connection')))
      if (behavior === 'hangBefore') return
      if (behavior === 'elsewhere') {
        this.#workElsewhere(request, effect)
        request.elsewhere().catch(reject)
        return
      }
      scheduler.schedule(travelMs, () => {
        const result = effect()
        if (behavior === 'hangAfter') return
        if (behavior === 'breakAfter') return answer(() => reject(new Error('connection lost')))
        answer(() => resolve(result))
      })
    })
  }
}
