/**
 * A runtime for tests. Time moves only with `advance`, `crash` discards all memory and recovers from the journal on
 * disk, and `calls` returns the arguments of activity calls.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { decode, encode } from '../../actors/codec/codec.js'
import { assertQueueSettings, type QueueSettings } from '../../actors/contract/queues.js'
import { InvalidEventError } from '../../actors/errors/errors.js'
import { type LimitOptions, limitsWith } from '../../actors/limits/limits.js'
import { typeOf } from '../../actors/model/address.js'
import type { Services } from '../../actors/model/logic.js'
import { A_DURATION, type Duration, toMs } from '../../actors/options/duration.js'
import { OptionNames, warnOnce } from '../../actors/options/option-names.js'
import type { Clock } from '../../actors/ports/clock.js'
import { nearMiss } from '../../actors/util/similar-names.js'
import type { AnyDefinition } from '../../machines/index.js'
import type { Runtime } from '../client/types.js'
import { sequentialIds, thisProcess } from '../compose.js'
import { EmbeddedRuntime } from '../embedded/embedded-runtime.js'
import { graceMsOf, type StopOptions } from '../engine/shared/grace.js'
import { HOOK_NAMES, type Hooks, hooksOf } from '../engine/shared/hooks.js'
import { expectedOneOf, warnOfUnusedQueues } from '../engine/step/activity-names.js'
import { type AttemptRequest, idempotencyKeyOf } from '../engine/step/attempt-commands.js'
import { BATCH_TYPE } from '../features/batches/batch-workflow.js'
import { SCHEDULE_TYPE } from '../features/schedules/schedule-actor.js'
import { openDataDirectory } from '../shard/data-directory.js'
import { type HostLogger, quietLogger } from '../util/default-logger.js'
import { SystemClock } from '../util/system-clock.js'
import { within } from '../util/within.js'
import {
  type ActivityReplacements,
  activityNames,
  assertReplaceable,
  withActivities,
} from './replaced-activities.js'

/** A recorded call of an activity. */
export interface TestCall<Input = unknown> {
  readonly input: Input
  readonly idempotencyKey: string
  readonly attempt: number
}

export interface TestRuntimeOptions extends Omit<Hooks, 'services'> {
  readonly actors: readonly AnyDefinition[]
  /** The start time in ISO 8601. Default: 2026-01-01T00:00:00Z. */
  readonly now?: string
  readonly limits?: LimitOptions
  /**
   * Replacement functions by activity name. Retries and deadlines still apply. A name that no definition has is
   * refused.
   */
  readonly activities?: ActivityReplacements
  /** As for `createRuntime`, but a test may leave out those that it does not use. */
  readonly services?: Partial<Services>
  /** As for `createRuntime`. */
  readonly queues?: QueueSettings
  /** As for `createRuntime`. */
  readonly logger?: HostLogger
}

const TEST_RUNTIME_OPTIONS = new OptionNames<TestRuntimeOptions>(
  'createTestRuntime',
  { actors: true, activities: true, now: true, limits: true, queues: true, logger: true, ...HOOK_NAMES },
  { unlisted: ['patienceMs', 'isFrozen'] },
)

export interface TestRuntime extends Runtime {
  /** Advances virtual time. Timers fire in order, and activities can complete in between. */
  advance(by: Duration): Promise<void>
  /** Drops everything in memory and recovers from the journal. */
  crash(): Promise<void>
  /** All calls of the activity `src` so far, including those before a crash. */
  calls<Input = unknown>(src: string): readonly TestCall<Input>[]
}

const ACTIVITY_WAIT_MS = 1_000

export async function createTestRuntime(options: TestRuntimeOptions): Promise<TestRuntime> {
  const logger = options.logger ?? quietLogger()
  TEST_RUNTIME_OPTIONS.assertForSetup(options, logger)
  assertQueueSettings(options.queues)
  warnOfUnusedQueues(options.actors, options.queues, logger)
  assertReplaceable(options.activities ?? {}, activityNames(options.actors))
  return new VirtualTimeRuntime(options)
}

/** Additional options for the engine's own tests. */
export interface VirtualTimeOptions extends TestRuntimeOptions {
  /** Real time to wait for an activity before virtual time advances without it. Default: one second. */
  readonly patienceMs?: number
  /** Whether a step that mutates its arguments fails. Default: true. */
  readonly isFrozen?: boolean
}

/** Exposes its engine and clock for the engine's own tests. */
export class VirtualTimeRuntime implements TestRuntime {
  readonly #real = new SystemClock()
  readonly clock: VirtualClock
  readonly engine: EmbeddedRuntime
  readonly directory = mkdtempSync(join(tmpdir(), 'perdure-test-'))
  readonly #calls: (TestCall & { readonly src: string })[] = []
  readonly #givenUp = new Set<string>()
  readonly #activityWaitMs: number
  readonly #activityNames: ReadonlySet<string>
  readonly #logger: HostLogger
  readonly actor: Runtime['actor']
  readonly list: Runtime['list']
  readonly batch: Runtime['batch']
  readonly schedule: Runtime['schedule']
  readonly schedules: Runtime['schedules']
  readonly consumerGroup: Runtime['consumerGroup']
  readonly count: Runtime['count']
  readonly stats: Runtime['stats']
  readonly backup: Runtime['backup']
  readonly deadLetters: Runtime['deadLetters']
  readonly attempt: Runtime['attempt']
  readonly fetch: Runtime['fetch']

  constructor(options: VirtualTimeOptions) {
    const startMs = Date.parse(options.now ?? '2026-01-01T00:00:00Z')
    if (Number.isNaN(startMs))
      throw new InvalidEventError('createTestRuntime', "'now' as an ISO 8601 time", `'${options.now}'`)
    this.clock = new VirtualClock(startMs, this.#real)
    this.#activityWaitMs = options.patienceMs ?? ACTIVITY_WAIT_MS
    const { logger = quietLogger() } = options
    const limits = limitsWith(options.limits, logger)
    this.#logger = logger
    this.#activityNames = activityNames(options.actors)
    this.engine = new EmbeddedRuntime({
      actors: withActivities(options.actors, options.activities ?? {}),
      isFrozen: options.isFrozen ?? true,
      clock: this.clock,
      limits,
      logger,
      queues: options.queues,
      hooks: hooksOf(options as Hooks),
      mintId: sequentialIds('test'),
      openJournal: () =>
        openDataDirectory({
          path: this.directory,
          clock: this.clock,
          limits,
          logger,
          holder: thisProcess(),
        }),
      onAttempt: request => this.#noteCall(request),
    })
    this.actor = this.engine.actor.bind(this.engine)
    this.list = this.engine.list.bind(this.engine)
    this.batch = this.engine.batch.bind(this.engine)
    this.schedule = this.engine.schedule.bind(this.engine)
    this.schedules = this.engine.schedules.bind(this.engine)
    this.consumerGroup = this.engine.consumerGroup.bind(this.engine)
    this.count = this.engine.count.bind(this.engine)
    this.stats = this.engine.stats.bind(this.engine)
    this.backup = this.engine.backup.bind(this.engine)
    this.deadLetters = this.engine.deadLetters
    this.attempt = this.engine.attempt.bind(this.engine)
    this.fetch = this.engine.fetch
  }

  async advance(by: Duration): Promise<void> {
    const ms = toMs(by)
    if (typeof ms !== 'number' || Number.isNaN(ms))
      throw new InvalidEventError('advance', A_DURATION, inspect(by))
    const until = this.clock.now() + ms
    await this.#untilIdle()
    while (this.clock.ring(until)) await this.#untilIdle()
    this.clock.moveTo(until)
    this.engine.shard.host.start()
    await this.#untilIdle()
  }

  compact(): ReturnType<TestRuntime['compact']> {
    return this.engine.compact()
  }

  async crash(): Promise<void> {
    this.engine.restart()
    await this.engine.shard.host.whenIdle()
  }

  calls<Input>(src: string): readonly TestCall<Input>[] {
    const calls = this.#calls.filter(call => call.src === src).map(({ src: _, ...call }) => call)
    if (calls.length === 0 && !this.#activityNames.has(src)) this.#reportUnknown(src)
    return calls as TestCall<Input>[]
  }

  get handler(): Runtime['handler'] {
    return this.engine.handler
  }

  metrics(): Promise<string> {
    return this.engine.metrics()
  }

  async stop(options?: StopOptions): Promise<void> {
    const graceMs = graceMsOf(options, this.#logger)
    // In real time, which is what activities wait for.
    if (graceMs !== undefined) await within(this.#real, graceMs, () => this.engine.shard.host.runner.drain())
    await this.engine.groups.stop(0)
    this.engine.shard.host.runner.abort('the test ends')
    await this.engine.stop()
    rmSync(this.directory, { recursive: true, force: true })
  }

  close(): Promise<void> {
    return this.stop()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop()
  }

  /** An empty list for a misspelled name would pass a test that the activity never ran. */
  #reportUnknown(activity: string): void {
    const meant = nearMiss(activity, this.#activityNames)
    if (meant !== undefined)
      throw new InvalidEventError(
        'calls',
        'the name of an activity',
        `'${activity}': did you mean '${meant}'?`,
      )
    const message = `calls: no definition has an activity '${activity}'`
    warnOnce(
      message,
      `${message}: ${expectedOneOf(activity, this.#activityNames)}`,
      { activity },
      this.#logger,
    )
  }

  #noteCall({ token, task, src }: AttemptRequest): void {
    // Activities of built-in actors are not recorded.
    if ([SCHEDULE_TYPE, BATCH_TYPE].includes(typeOf(token.actor))) return
    const input = decode(encode(task.input))
    this.#calls.push({ src, input, idempotencyKey: idempotencyKeyOf(token), attempt: token.attempt })
  }

  /** Waits until nothing is left to step, and running activities have ended or exceeded `patienceMs`. */
  async #untilIdle(): Promise<void> {
    const { host } = this.engine.shard
    const since = this.#real.elapsed()
    for (;;) {
      await host.whenIdle()
      await new Promise<void>(resolve => this.#real.soon(resolve))
      if (!host.isIdle || host.queues.isScanning || !this.engine.groups.isIdle) continue
      const running = host.runner.runningKeys().filter(key => !this.#givenUp.has(key))
      if (running.length === 0) return
      if (this.#real.elapsed() - since < this.#activityWaitMs) {
        await new Promise<void>(resolve => this.#real.after(1, resolve))
        continue
      }
      // The activities of a schedule wait for nothing but the runtime, so its ticks do not depend on the machine's speed.
      for (const key of running) if (typeOf(key) !== SCHEDULE_TYPE) this.#givenUp.add(key)
      await new Promise<void>(resolve => this.#real.after(1, resolve))
    }
  }
}

interface Alarm {
  readonly at: number
  readonly order: number
  readonly task: () => void
}

/** A manually advanced clock. Only delays are virtual: `soon` uses the real event loop. */
export class VirtualClock implements Clock {
  #now: number
  #order = 0
  readonly #alarms = new Set<Alarm>()
  readonly #real: Clock

  constructor(startMs: number, real: Clock) {
    this.#now = startMs
    this.#real = real
  }

  now(): number {
    return this.#now
  }

  elapsed(): number {
    return this.#now
  }

  after(delayMs: number, task: () => void): () => void {
    const alarm = { at: this.#now + Math.max(0, delayMs), order: this.#order++, task }
    this.#alarms.add(alarm)
    return () => {
      this.#alarms.delete(alarm)
    }
  }

  soon(task: () => void): void {
    this.#real.soon(task)
  }

  /** Advances to the next alarm at or before `until` and fires it. Returns false if there is none. */
  ring(until: number): boolean {
    let next: Alarm | undefined
    for (const alarm of this.#alarms)
      if (next === undefined || alarm.at < next.at || (alarm.at === next.at && alarm.order < next.order))
        next = alarm
    if (next === undefined || next.at > until) return false
    this.#alarms.delete(next)
    this.#now = Math.max(this.#now, next.at)
    next.task()
    return true
  }

  moveTo(atMs: number): void {
    this.#now = Math.max(this.#now, atMs)
  }
}
