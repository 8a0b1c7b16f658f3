/**
 * Queues in a simulation: starts mailings, and runs real workers for them, which are killed and stopped and whose messages
 * are delayed and lost. Checks that limits hold in the durable records of all shards together, and that a worker gets an
 * attempt only by a durable claim of its own.
 */

import type { Api } from '#actors/contract/contract.ts'
import type { LeasedTask, ReportResult, WorkerReport } from '#actors/contract/queues.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { Limits } from '#actors/limits/limits.ts'
import type { Address } from '#actors/model/address.ts'
import { attemptToken, readAttemptToken } from '#actors/model/attempt-token.ts'
import type { ActivitySource } from '#actors/model/logic.ts'
import { type ActorRecord, plainInvocations } from '#actors/model/record.ts'
import { shardOf } from '#cluster/connection/names.ts'
import { sourceTag } from '#machines/invoke/source-tag.ts'
import { QueueWorker, type WorkerApi } from '#runtime/addons/worker/queue-worker.ts'
import { COORDINATOR_SHARD } from '#runtime/core/engine/ports/queues.ts'
import type { ActorService } from '#runtime/core/handle/service.ts'
import { refusedReport } from '#runtime/features/queues/worker-verbs.ts'
import { noBlobs } from '#test/support/no-blobs.ts'
import type { DurableModel } from './durable-model.ts'
import { foldKey, MAILING_LIMITS, mailingActivities } from './machines/mailing.ts'
import { type EffectLedger, Outside } from './outside.ts'
import type { Random } from './random.ts'
import type { RunRecord } from './run-record.ts'
import { type Owner, ProcessClock, type Scheduler } from './scheduler.ts'

const TIMEOUT_MS = 2_000
/** The share of seeds with queues. */
const SHARE = 0.3

interface Network {
  readonly scheduler: Scheduler
  readonly random: Random
  readonly effects: EffectLedger
}

/** A request to another process. Until the run is calm, it or its answer may be lost, or arrive after the time-out. */
export function unreliably<Result>(
  { scheduler, random, effects }: Network,
  from: Owner,
  request: () => Promise<Result> | undefined,
): Promise<Result> {
  const travel = (arrive: () => void, to?: Owner) => {
    const fate = effects.isReliable ? 'quick' : random.weighted({ quick: 60, late: 1, lost: 1 })
    if (fate !== 'lost')
      scheduler.schedule(random.between(0, fate === 'late' ? 3 * TIMEOUT_MS : 5), arrive, to)
  }
  return new Promise((resolve, reject) => {
    if (!from.alive) return
    const cancel = scheduler.schedule(TIMEOUT_MS, () => reject(new UnavailableError('no answer')), from)
    travel(() => {
      const answer = request() ?? Promise.reject(new UnavailableError('nobody answers'))
      const reply = () => travel(() => void answer.then(resolve, reject).then(cancel), from)
      answer.then(reply, reply)
    })
  })
}

export interface QueueLoadDeps extends Network {
  readonly plan: { readonly limits: Limits; readonly busyMs: number }
  readonly record: RunRecord
  /** By shard. */
  readonly durableModels: readonly DurableModel[]
  owner(
    shard: number,
  ): { readonly api: Pick<Api, 'start' | 'poll' | 'report'>; readonly service: ActorService } | undefined
}

export class QueueLoad {
  readonly #deps: QueueLoadDeps
  readonly #mailings: Address[] = []
  readonly #processes: { alive: boolean }[] = []
  readonly #leases = new Set<string>()
  /** The owner of the tasks that start workers. Alive until all mailings have ended. */
  readonly #load = { alive: true }

  constructor(deps: QueueLoadDeps) {
    const { scheduler, random, plan } = deps
    this.#deps = deps
    if (!random.chance(SHARE)) return
    const from = random.between(0, plan.busyMs / 2)
    for (let n = random.between(2, 4); n > 0; n--) {
      const address = `mailing/m${n}`
      this.#mailings.push(address)
      scheduler.schedule(from + random.between(0, 300), () => this.#startMailing(address, 100 * n))
    }
    for (const queue of ['post', 'post', 'sort'])
      scheduler.schedule(from + random.between(0, 500), () => this.#startWorker(queue), this.#load)
  }

  /** To be called after each task. */
  check(): void {
    if (!this.#load.alive) return
    const records = this.#mailings.map(address => this.#recordOf(address))
    const runningOf = (srcs: readonly string[]) =>
      records
        .flatMap(record => plainInvocations(record?.invocations ?? []))
        .flatMap(({ src, tasks }) => (srcs.includes(src) ? tasks : []))
        .filter(({ state }) => state === 'ready' || state === 'started' || state === 'elsewhere')
    const keys = runningOf(['fold']).map(({ input }) => foldKey(input as number))
    if (new Set(keys).size < keys.length) this.#deps.record.fail(`attempts of fold run with the keys ${keys}`)
    for (const { srcs, concurrency } of MAILING_LIMITS) {
      const running = runningOf(srcs).length
      if (running > concurrency)
        this.#deps.record.fail(`${running} attempts of ${srcs} run, and ${concurrency} are allowed`)
    }
    if (records.every(record => record !== undefined && record.status !== 'active'))
      for (const owner of [this.#load, ...this.#processes]) owner.alive = false
  }

  #shardOf(address: Address): number {
    return shardOf(address, this.#deps.durableModels.length)
  }

  #recordOf(address: Address): ActorRecord | undefined {
    return this.#deps.durableModels[this.#shardOf(address)]!.records.get(address)
  }

  #startMailing(address: Address, input: number): void {
    if (this.#recordOf(address) !== undefined) return
    this.#deps
      .owner(this.#shardOf(address))
      ?.api.start({ address, input, id: address })
      .catch(() => {})
    this.#deps.scheduler.schedule(500, () => this.#startMailing(address, input))
  }

  #startWorker(queue: string): void {
    const { scheduler, random, effects, plan, record, owner } = this.#deps
    const { count, trace, fail } = record
    const process = { alive: true }
    this.#processes.push(process)
    const door = (actor: Address) => owner(this.#shardOf(actor))?.service
    const outside = new Outside(
      {
        scheduler,
        random,
        count,
        trace,
        fail,
        door,
        kill() {},
        caller: () => (process.alive ? process : undefined),
      },
      effects,
    )
    const sources = Object.entries(mailingActivities(outside)).map(
      ([name, logic]) => [name, sourceTag(logic) as ActivitySource] as const,
    )
    const log = (_: object, message: string) => trace(`worker of ${queue}: ${message}`)
    const worker = new QueueWorker({
      blobs: noBlobs,
      api: this.#apiFor(process),
      clock: new ProcessClock(scheduler, random, process, 0),
      limits: { ...plan.limits, stopMsMax: 50 },
      logger: { warn: log, error: log },
      queue,
      activities: new Map(sources),
      concurrency: random.between(1, 4),
      perSecond: undefined,
      leaseMs: 900,
      graceMs: random.pick([0, 200]),
    })
    worker.start()
    const replace = () => {
      if (effects.isReliable) return
      const isKilled = random.chance(0.5)
      count(isKilled ? 'worker killed' : 'worker stopped')
      if (isKilled) process.alive = false
      else void worker.stop()
      scheduler.schedule(random.pick([0, 300, 7_000]), () => this.#startWorker(queue), this.#load)
    }
    scheduler.schedule(random.between(20, 3_000), replace, process)
  }

  #apiFor(process: Owner): WorkerApi {
    const { owner } = this.#deps
    const apply = async (report: WorkerReport): Promise<ReportResult> => {
      const api = owner(this.#shardOf(readAttemptToken(report.token).actor))?.api
      return (
        (await api?.report({ reports: [report] }))?.[0] ?? refusedReport(new UnavailableError('no owner'))
      )
    }
    return {
      poll: async input => {
        const tasks = await unreliably(this.#deps, process, () => owner(COORDINATOR_SHARD)?.api.poll(input))
        for (const task of tasks) this.#leased(task)
        return tasks
      },
      report: ({ reports }) => unreliably(this.#deps, process, () => Promise.all(reports.map(apply))),
    }
  }

  #leased({ actor, token, lease, idempotencyKey }: LeasedTask): void {
    const { durableModels, record } = this.#deps
    const name = `lease ${lease} of ${actor}`
    const command = durableModels[this.#shardOf(actor)]!.entries[lease - 1]?.command
    const isClaimed =
      command?.kind === 'operator' &&
      command.order.type === 'claim' &&
      attemptToken(command.order.token, idempotencyKey) === token
    if (!isClaimed) record.fail(`a worker got ${name} without a durable claim`)
    if (this.#leases.has(name)) record.fail(`${name} was given out twice`)
    this.#leases.add(name)
    record.count('attempt leased')
  }
}
