/**
 * One simulated run: an embedded runtime on a disk, with clients, an outside world and crashes. When the clients are
 * done, the run continues until it is idle and is then checked.
 *
 * Invariant: the seed determines everything; two runs of one seed have the same trace.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import type { Journal } from '#actors/ports/journal.ts'
import type { AttemptRequest } from '#runtime/core/engine/step/calls/attempt-commands.ts'
import { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { checkAll } from './checks/all.ts'
import { coveredEvents } from './checks/coverage.ts'
import { checkMaintenance } from './checks/maintenance.ts'
import { type ClientReply, Clients, type Submission } from './clients.ts'
import { type Definitions, definitionsFor } from './definitions.ts'
import { type Disk, FileDisk, MemoryDisk } from './disk.ts'
import { attemptName, DurableModel } from './durable-model.ts'
import { MAILING_QUEUES } from './machines/mailing.ts'
import { Maintenance } from './maintenance.ts'
import { Operator } from './operator.ts'
import { Outside } from './outside.ts'
import { type Plan, planFor } from './plan.ts'
import { QueueLoad } from './queue-load.ts'
import { Random } from './random.ts'
import { formatFields, RunRecord } from './run-record.ts'
import type { Sabotage } from './sabotage.ts'
import { ProcessClock, Scheduler } from './scheduler.ts'
import { type MaterializeFault, simulatedJournal, type WriteFault } from './simulated-journal.ts'
import { Watch } from './watch.ts'

const START_MS = Date.UTC(2026, 0, 1)
/** A run that is still not idle after this many tasks has stalled. */
const STEPS_MAX = 60_000

/** How late a timer may fire when no faults are injected. */
const LATE_MS_MAX = 500
/** The time allowed for catching up on overdue timers, after a start or the end of faults. */
const CATCH_UP_MS = 3_000

export interface SimulationOptions {
  readonly seed: number
  /** A deliberate bug that the run should detect. */
  readonly sabotage?: Sabotage
  /** A run that needs more tasks fails. */
  readonly stepsMax?: number
  /** Called with each line of the trace. */
  readonly onTrace?: (line: string) => void
}

export interface SimulationResult {
  readonly seed: number
  /** The first violated guarantee; undefined if there was none. */
  readonly failure: string | undefined
  readonly steps: number
  readonly entries: number
  readonly crashes: number
  /** The hash of the trace. */
  readonly trace: string
  /** How often each event occurred. */
  readonly counts: Readonly<Record<string, number>>
}

interface Process {
  alive: boolean
  readonly number: number
  readonly runtime: EmbeddedRuntime
}

export function simulate(options: SimulationOptions): Promise<SimulationResult> {
  return new Simulation(options).run()
}

class Simulation {
  readonly #options: SimulationOptions
  readonly #plan: Plan
  readonly #scheduler: Scheduler
  readonly #faults: Random
  readonly #outside: Outside
  readonly #definitions: Definitions
  readonly #disk: Disk
  readonly #durableModel: DurableModel
  readonly #clients: Clients
  readonly #operator: Operator
  readonly #queues: QueueLoad
  readonly #watch: Watch
  readonly #record: RunRecord
  #process: Process | undefined
  /** The current process, also while it starts or stops. `#process` is set only while it accepts commands. */
  #living: { alive: boolean } | undefined
  #processes = 0
  #crashes = 0
  #isStormy = true
  /** The time, by the process's clock, from which timers must fire on time. */
  #calmSinceMs = Number.POSITIVE_INFINITY
  #noteCalm = () => {}

  constructor(options: SimulationOptions) {
    const { seed } = options
    const stream = (name: string) => new Random(seed, name)
    this.#options = options
    this.#plan = planFor(stream('plan'))
    this.#faults = stream('faults')
    const scheduler = new Scheduler(START_MS, stream('order'))
    this.#scheduler = scheduler
    const record = new RunRecord(scheduler, START_MS, options.onTrace)
    this.#record = record
    const { count, trace, fail } = record
    this.#outside = new Outside({
      scheduler,
      random: stream('world'),
      caller: () => this.#caller,
      kill: () => this.#die('of a command'),
      door: () => this.#process?.runtime.service,
      count,
      trace,
      fail,
    })
    this.#definitions = definitionsFor(this.#outside, this.#plan, options.sabotage?.impureBody)
    this.#durableModel = new DurableModel({
      fail,
      timerFired: (dueAt, at, what) => this.#timerFired(dueAt, at, what),
    })
    this.#disk =
      this.#plan.disk === 'memory'
        ? new MemoryDisk(stream('disk'))
        : new FileDisk({
            random: stream('disk'),
            limits: this.#plan.limits,
            lies: options.sabotage?.diskLies === true,
            onDamage: what => fail(`damage was found: ${what}`),
          })
    this.#watch = new Watch({ durableModel: this.#durableModel, definitions: this.#definitions, trace, fail })
    const random = stream('clients')
    this.#clients = new Clients(
      {
        scheduler,
        random,
        definitions: this.#definitions,
        process: () => this.#process,
        answered: (given, answer) => this.#answered(given, answer),
        trace,
        fail,
      },
      this.#plan,
    )
    this.#queues = this.#queueLoad(stream('queues'))
    this.#operator = new Operator(
      {
        scheduler,
        random: stream('operator'),
        process: () => this.#process,
        count,
        trace,
        fail,
      },
      this.#plan.busyMs,
    )
  }

  #queueLoad(random: Random): QueueLoad {
    return new QueueLoad({
      scheduler: this.#scheduler,
      random,
      effects: this.#outside.effects,
      plan: this.#plan,
      record: this.#record,
      durableModels: [this.#durableModel],
      owner: () => this.#process?.runtime,
    })
  }

  get #caller() {
    return this.#living?.alive === true ? this.#living : undefined
  }

  async run(): Promise<SimulationResult> {
    const { seed } = this.#options
    this.#record.trace(`seed ${seed}: ${JSON.stringify(this.#plan)}`)
    const { count, trace, fail } = this.#record
    const deps = { scheduler: this.#scheduler, random: new Random(seed, 'maintenance'), count, trace, fail }
    const ownerOf = () => this.#process
    const maintenance = new Maintenance({ ...deps, ownerOf, hasBuiltIns: true }, this.#plan.busyMs)
    try {
      this.#start()
      await this.#runUntil(() => this.#clients.open.length === 0 && this.#isOver)
      this.#calm()
      await this.#runUntil(() => false)
      if (this.#record.failure === undefined) this.#check(maintenance)
      if (this.#record.failure === undefined) this.#reopen()
    } catch (error) {
      this.#record.fail(error instanceof Error ? String(error.stack) : String(error))
    }
    if (this.#living !== undefined) this.#living.alive = false
    this.#disk.remove()
    return {
      seed,
      failure: this.#record.failure,
      steps: this.#scheduler.steps,
      entries: this.#durableModel.position,
      crashes: this.#crashes,
      trace: this.#record.digest(),
      counts: this.#record.counts,
    }
  }

  get #isOver(): boolean {
    return this.#scheduler.now - START_MS > this.#plan.busyMs
  }

  async #runUntil(isDone: () => boolean): Promise<void> {
    const { stepsMax = STEPS_MAX } = this.#options
    const { deathAtTask, stopAtTask } = this.#plan
    while (this.#record.failure === undefined && !isDone()) {
      if (this.#scheduler.steps > stepsMax) return this.#record.fail(`no rest after ${stepsMax} tasks`)
      if (!(await this.#scheduler.step())) return
      this.#queues.check()
      if (this.#process === undefined) continue
      if (this.#mayDie && this.#faults.chance(deathAtTask)) this.#die('between two tasks')
      else if (this.#isStormy && this.#faults.chance(stopAtTask)) this.#stop()
    }
  }

  /** Stops injecting faults, so that all work in progress must finish. */
  #calm(): void {
    this.#record.trace('calm')
    this.#isStormy = false
    this.#noteCalm()
    this.#outside.effects.isReliable = true
    this.#clients.patient = true
    this.#operator.leave()
  }

  get #mayDie(): boolean {
    return this.#isStormy && this.#crashes < this.#plan.crashesMax
  }

  #start(): void {
    const { limits } = this.#plan
    const process = { alive: true, number: ++this.#processes }
    this.#living = process
    // Clock skew must not make time run backwards for an actor.
    const offsetMs = this.#faults.chance(0.3) ? this.#faults.between(-3_000, 3_000) : 0
    const clock = new ProcessClock(this.#scheduler, this.#faults, process, offsetMs)
    this.#record.trace(`start ${process.number}${offsetMs === 0 ? '' : `, its clock ${offsetMs} ms wrong`}`)
    this.#noteCalm = () => {
      this.#calmSinceMs = this.#isStormy ? Number.POSITIVE_INFINITY : clock.now() + CATCH_UP_MS
    }
    this.#noteCalm()
    let minted = 0
    const complain = (level: string) => (facts: object, message: string) => {
      if (process.alive) this.#record.trace(`${level}: ${message} ${formatFields(facts)}`)
    }
    const runtime = new EmbeddedRuntime({
      actors: Object.values(this.#definitions),
      clock,
      limits,
      logger: { warn: complain('warning'), error: complain('error') },
      mintId: () => `minted-${process.number}-${++minted}`,
      queues: MAILING_QUEUES,
      openJournal: () => this.#open(process),
      onAttempt: order => this.#began(process, order),
      onCommitted: () => {
        if (process.alive && this.#mayDie && this.#faults.chance(this.#plan.deathAtCommit))
          this.#die('after a commit was let out')
      },
      onFailed: error => {
        if (!process.alive) return
        if (!error.message.includes('says the simulation'))
          this.#record.fail(`the runtime failed: ${error.stack}`)
        this.#die('the journal failed')
      },
    })
    this.#process = Object.assign(process, { runtime })
    this.#watch.follow(this.#process)
  }

  #open(process: { alive: boolean; number: number }): Journal {
    const journal = this.#disk.open()
    const isLeft = journal.losses().some(({ until, to }) => to === '' && until === journal.position)
    if (isLeft) this.#watch.stopped(String(process.number - 1))
    this.#durableModel.recovered(journal)
    const simulated = simulatedJournal(journal, {
      scheduler: this.#scheduler,
      random: this.#faults,
      process,
      disk: this.#disk,
      durableModel: this.#durableModel,
      writeFault: () => this.#writeFault(),
      settleFault: () => this.#settleFault(),
      die: (why, isDone = false) => {
        if (process.alive) this.#die(why, isDone)
      },
      trace: this.#record.trace,
    })
    return this.#options.sabotage?.journal?.(simulated) ?? simulated
  }

  #writeFault(): WriteFault {
    const fault = this.#faults.weighted<WriteFault>(this.#plan.writeFaults)
    if (fault === 'full') return this.#isStormy ? fault : 'none'
    return fault === 'none' || !this.#mayDie ? 'none' : fault
  }

  #settleFault(): MaterializeFault {
    return this.#mayDie ? this.#faults.weighted<MaterializeFault>(this.#plan.settleFaults) : 'none'
  }

  #die(why: string, isDone = false): void {
    const process = this.#caller
    if (process === undefined) return
    this.#record.count(`death ${why}`)
    this.#crashes++
    Object.assign(process, { alive: false, hasCrashed: true })
    this.#process = undefined
    this.#record.trace(`dies ${why}`)
    if (!isDone) this.#disk.crash()
    const downMs = this.#faults.pick([0, 5, 300, 20_000])
    this.#scheduler.schedule(downMs, () => this.#start())
  }

  /** Stops the runtime gracefully and restarts it. */
  #stop(): void {
    const process = this.#process!
    this.#process = undefined
    this.#record.count('stop')
    this.#record.trace('stops')
    process.runtime.stop().then(
      () => {
        if (!process.alive) return
        process.alive = false
        this.#record.trace('stopped')
        this.#scheduler.schedule(this.#faults.between(0, 500), () => this.#start())
      },
      (error: unknown) => {
        if (process.alive) this.#record.fail(`it could not be stopped: ${toErrorValue(error).message}`)
      },
    )
  }

  #began(process: { alive: boolean; number: number }, { token, source }: AttemptRequest): void {
    const name = attemptName(token)
    this.#watch.began(String(process.number), name, token.attempt, source.policy)
    if (process.alive && this.#mayDie && this.#faults.chance(this.#plan.deathAtAttempt))
      this.#die('after an attempt began')
  }

  #timerFired(dueAt: number, at: number, what: string): void {
    if (dueAt > this.#calmSinceMs && at > dueAt + LATE_MS_MAX)
      this.#record.fail(`${what} fired ${at - dueAt} ms late`)
  }

  #answered(given: Submission, answer: ClientReply): void {
    this.#record.count(answer.duplicate ? 'answered again' : 'answered')
    this.#watch.answered(given, answer)
  }

  #check({ acknowledged }: Maintenance): void {
    const process = this.#process
    if (process === undefined) return this.#record.fail('it came to rest without a runtime')
    const { shard, service, bindings } = process.runtime
    const here = { journal: shard.journal, service, bindings, durableModel: this.#durableModel }
    for (const what of coveredEvents(here)) this.#record.count(what)
    const evidence = {
      shards: [here],
      of: () => here,
      limits: this.#plan.limits,
      given: this.#clients.given,
      effects: this.#outside.effects,
      fail: this.#record.fail,
    }
    checkAll(evidence)
    checkMaintenance(evidence, acknowledged)
  }

  /** Checks that the final state survives a crash. */
  #reopen(): void {
    if (this.#living !== undefined) this.#living.alive = false
    this.#disk.crash()
    const journal = this.#disk.open()
    this.#durableModel.compare(journal)
  }
}
