/**
 * Runs the `lookup` functions of activities, which ask a service for the outcome of a call in doubt. A lookup runs on
 * the owner of the shard, even if workers run its activity. It is retried until it answers.
 *
 * Nothing here is stored. The next owner finds the calls again, and repeats their lookups.
 */

import { inspect } from 'node:util'
import { toErrorValue } from '#actors/codec/codec.ts'
import type { ErrorValue } from '#actors/errors/errors.ts'
import { errorOf } from '#actors/errors/wire-error.ts'
import { type Address, typeOf } from '#actors/model/address.ts'
import type { InvocationToken } from '#actors/model/command.ts'
import { DEFAULT_POLICY } from '#actors/model/default-policy.ts'
import { CURRENT_FORMAT, FORMAT_OF } from '#actors/model/formats.ts'
import type { ActivityCall, ActivitySource, LookupAnswer } from '#actors/model/logic.ts'
import { limitConcurrency } from '#actors/util/concurrency-limit.ts'
import type { Host } from '../commit/extension.ts'
import type { ShardOptions } from '../ports/shard-options.ts'
import { Attempt, type AttemptDeps } from './attempt.ts'

/** A request can reach its service late, so a lookup waits for this long after the last attempt. */
export const LOOKUP_DELAY_MS = 15 * 60_000
const FIRST_RETRY_MS = 60_000
const RUNNING_OF_ACTIVITY_MAX = 8
/** The names of inline steps can be computed, so there may be any number of activities. */
const RUNNING_MAX = 256

/** Until 3.1: whether all members can read what is stored about attempts without an answer. */
export function mayStoreUnanswered({ format }: Pick<ShardOptions, 'format'>): boolean {
  return (format?.() ?? CURRENT_FORMAT) >= FORMAT_OF.unansweredCalls
}

/** A call whose outcome is to be looked up. */
export interface Doubt {
  readonly token: InvocationToken
  readonly src: string
  /** The activity as the present code has it. Without a `lookup`, the answer is `'unknown'`. */
  readonly source: ActivitySource | undefined
  readonly input: unknown
  readonly idempotencyKey: string | undefined
}

export interface LookupJob {
  readonly actor: Address
  readonly activity: string
  /** Returns the call, or undefined if it needs no lookup any more. */
  find(): Doubt | undefined
  /** Records the answer. If this rejects, the lookup counts as failed. */
  answered(answer: LookupAnswer): Promise<void> | void
  /** Called for the first of the failures in a row. */
  failed(error: ErrorValue): void
}

/** The lookups of one activity that run or wait for their turn. */
interface Line {
  readonly inTurn: ReturnType<typeof limitConcurrency>
  length: number
}

export class Lookups {
  readonly running = new Set<Attempt>()
  readonly #options: ShardOptions
  readonly #host: Pick<Host, 'isPaused'>
  /** For each call whose lookup waits or runs, the function that cancels its latest timer. */
  readonly #jobs = new Map<string, () => void>()
  /** By actor type and activity. Each has a line of its own, so that a service that hangs delays no other. */
  readonly #lines = new Map<string, Line>()
  readonly #inTurn = limitConcurrency(RUNNING_MAX)
  #isClosed = false

  constructor(options: ShardOptions, host: Pick<Host, 'isPaused'>) {
    this.#options = options
    this.#host = host
  }

  /** Runs the job at that time, unless the call with that name has a job already. */
  add(name: string, at: number, job: LookupJob): void {
    if (!this.#jobs.has(name)) this.#runAfter(at - this.#options.clock.now(), name, job, 0)
  }

  close(): void {
    this.#isClosed = true
    for (const cancel of this.#jobs.values()) cancel()
    for (const attempt of this.running) attempt.giveUp('the runtime is stopping')
    this.running.clear()
  }

  #runAfter(delayMs: number, name: string, job: LookupJob, failures: number): void {
    if (this.#isClosed) return
    const run = () => void this.#inLine(job, () => this.#run(name, job, failures))
    this.#jobs.set(name, this.#options.clock.after(Math.max(0, delayMs), run))
  }

  async #inLine({ actor, activity }: LookupJob, run: () => Promise<void>): Promise<void> {
    const key = `${typeOf(actor)} ${activity}`
    const line = this.#lines.getOrInsertComputed(key, () => ({
      inTurn: limitConcurrency(RUNNING_OF_ACTIVITY_MAX),
      length: 0,
    }))
    line.length++
    await line.inTurn(() => this.#inTurn(run))
    if (--line.length === 0) this.#lines.delete(key)
  }

  async #run(name: string, job: LookupJob, failures: number): Promise<void> {
    if (this.#isClosed) return
    if (this.#host.isPaused) return this.#runAfter(FIRST_RETRY_MS, name, job, failures)
    try {
      const doubt = job.find()
      if (doubt !== undefined) await this.#ask(doubt, job)
      this.#jobs.delete(name)
    } catch (error) {
      if (failures === 0 && !this.#isClosed) job.failed(toErrorValue(error))
      this.#runAfter(Math.min(FIRST_RETRY_MS * 2 ** failures, LOOKUP_DELAY_MS), name, job, failures + 1)
    }
  }

  /** Runs the lookup as an attempt, so that it gets the services, the interceptor and the timeout of its activity. */
  async #ask({ token, src, source, input, idempotencyKey }: Doubt, job: LookupJob): Promise<void> {
    const lookup = source?.policy.lookup
    if (source === undefined || lookup === undefined) return job.answered('unknown')
    const { clock, limits, logger, hooks, journal, blobs = journal.blobs } = this.#options
    const run = async ({ input, actor, activity, log, services, signal }: ActivityCall) =>
      lookup({ input, actor, activity, log, services, signal, idempotencyKey })
    const attemptMs = Math.min(source.policy.attemptMs, LOOKUP_DELAY_MS)
    const request = {
      token,
      src,
      task: { input, attempt: token.attempt, state: 'ready' },
      idempotencyKey: idempotencyKey ?? '',
      source: {
        kind: 'activity',
        run,
        policy: { ...DEFAULT_POLICY, attemptMs, once: false, queue: undefined },
      },
      deadlineAt: Number.POSITIVE_INFINITY,
      trace: undefined,
    } as const
    const [attempt, outcome] = await new Promise<Parameters<AttemptDeps['ended']>>(resolve => {
      const deps = { clock, limits, logger, hooks, blobs, emit() {}, beat() {}, handedOff() {} }
      const attempt = new Attempt(request, { ...deps, ended: (...end) => resolve(end) }, undefined)
      this.running.add(attempt)
      attempt.start(clock.now())
    })
    try {
      if (outcome?.status === 'error') throw errorOf(outcome.error)
      if (outcome?.status === 'done') await job.answered(checkAnswer(outcome.output))
    } finally {
      this.running.delete(attempt)
      attempt.unpinBlobs()
    }
  }
}

/** A forgotten `return` or a bare result must not count as any of the answers. */
function checkAnswer(answer: unknown): LookupAnswer {
  if (answer === 'noEffect' || answer === 'unknown') return answer
  if (Object.keys(Object(answer)).join() === 'result') return answer as LookupAnswer
  const found = typeof answer === 'string' ? inspect(answer, { maxStringLength: 20 }) : typeof answer
  throw new Error(`expected { result }, 'noEffect' or 'unknown' as its answer, found ${found}`)
}
