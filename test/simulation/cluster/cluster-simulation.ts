/**
 * One simulated run of a cluster: members that each keep copies of all shards and take them over by transfer or
 * failover, with clients and an outside world. Some runs have a deploy, lost disks or a lost log.
 * When the clients are done, the run continues until it is idle and is
 * then checked. Actors in different shards exchange messages that are deduplicated only by their stream position.
 *
 * Invariant: the seed determines everything; two runs of one seed have the same trace.
 */

import { shardOf } from '#cluster/connection/names.ts'
import { checkAll } from '../checks/all.ts'
import { coveredEvents } from '../checks/coverage.ts'
import type { ShardEvidence } from '../checks/evidence.ts'
import { checkMaintenance } from '../checks/maintenance.ts'
import { checkBroken, checkNoReply, checkSends, checkUnwantedReplies } from '../checks/streams.ts'
import { definitionsFor } from '../definitions.ts'
import { attemptName, DurableModel } from '../durable-model.ts'
import { Maintenance } from '../maintenance.ts'
import { Operator } from '../operator.ts'
import { EffectLedger, Outside } from '../outside.ts'
import { QueueLoad } from '../queue-load.ts'
import { Random } from '../random.ts'
import { RunRecord } from '../run-record.ts'
import { Scheduler } from '../scheduler.ts'
import type { SimulationOptions, SimulationResult } from '../simulation.ts'
import { Watch } from '../watch.ts'
import { type ClusterPlan, clusterPlanFor } from './cluster-plan.ts'
import { Deploy } from './deploy.ts'
import { Members } from './members.ts'
import { SharedStreams } from './shared-streams.ts'
import { StreamClients } from './stream-clients.ts'

const START_MS = Date.UTC(2026, 0, 1)
/** A run that is still not idle after this many tasks has stalled. */
const STEPS_MAX = 100_000

export function simulateCluster(options: SimulationOptions): Promise<SimulationResult> {
  return new ClusterSimulation(options).run()
}

class ClusterSimulation {
  readonly #options: SimulationOptions
  readonly #plan: ClusterPlan
  readonly #scheduler: Scheduler
  readonly #effects = new EffectLedger()
  readonly #truths: readonly DurableModel[]
  readonly #watches: readonly Watch[]
  readonly #streams: SharedStreams
  readonly #members: Members
  readonly #clients: StreamClients
  readonly #queues: QueueLoad
  readonly #operators: readonly Operator[]
  readonly #record: RunRecord

  constructor(options: SimulationOptions) {
    const { seed } = options
    const stream = (name: string) => new Random(seed, `cluster ${name}`)
    this.#options = options
    const plan = clusterPlanFor(stream('plan'))
    this.#plan = plan
    const scheduler = new Scheduler(START_MS, stream('order'))
    this.#scheduler = scheduler
    const record = new RunRecord(scheduler, START_MS, options.onTrace)
    this.#record = record
    const { count, trace, fail } = record
    const each = <Item>(make: () => Item) => Array.from({ length: plan.shards }, make)
    this.#truths = each(() => new DurableModel({ fail, timerFired: () => {} }))
    const outside = new Outside({
      scheduler,
      random: stream('nobody'),
      kill() {},
      door: () => undefined,
      count() {},
      caller: () => undefined,
      trace,
      fail,
    })
    const definitions = definitionsFor(outside, plan)
    this.#watches = this.#truths.map(durableModel => new Watch({ durableModel, definitions, trace, fail }))
    this.#streams = new SharedStreams(plan.shards, (shard, commit) => {
      this.#truths[shard]!.add(commit)
      for (const { heldFor } of commit.letters)
        if (heldFor !== undefined && 'type' in heldFor) count(`held for ${heldFor.type}`)
    })
    this.#members = new Members({
      scheduler,
      random: stream('faults'),
      outsideRandom: stream('world'),
      plan,
      effects: this.#effects,
      streams: this.#streams,
      sabotage: options.sabotage,
      count,
      began: (life, shard, { token, source }) =>
        this.#watches[shard]!.began(life, attemptName(token), token.attempt, source.policy),
      stops: life => {
        for (const watch of this.#watches) watch.stopped(life)
      },
      recovered: (shard, journal) => this.#truths[shard]!.recovered(journal),
      trace,
      fail,
    })
    this.#operators = this.#truths.map(
      (_, shard) =>
        new Operator(
          {
            scheduler,
            random: stream(`operator ${shard}`),
            process: () => this.#members.operated(shard),
            count,
            trace,
            fail,
          },
          plan.busyMs,
        ),
    )
    this.#queues = this.#queueLoad(stream('queues'))
    this.#clients = this.#streamClients(stream('clients'))
  }

  #streamClients(random: Random): StreamClients {
    const { count, trace, fail } = this.#record
    return new StreamClients(
      {
        scheduler: this.#scheduler,
        random,
        streams: this.#streams,
        answered: (given, answer) => {
          count(answer.duplicate ? 'answered again' : 'answered')
          this.#watches[this.#shardOf(given.address)]!.answered(given, answer)
        },
        trace,
        fail,
      },
      this.#plan,
    )
  }

  #queueLoad(random: Random): QueueLoad {
    return new QueueLoad({
      scheduler: this.#scheduler,
      random,
      effects: this.#effects,
      plan: this.#plan,
      record: this.#record,
      durableModels: this.#truths,
      owner: shard => this.#members.operated(shard)?.runtime,
    })
  }

  #shardOf(address: string): number {
    return shardOf(address, this.#plan.shards)
  }

  async run(): Promise<SimulationResult> {
    const { seed } = this.#options
    this.#record.trace(`seed ${seed}: ${JSON.stringify(this.#plan)}`)
    const { count, trace, fail } = this.#record
    const deps = {
      scheduler: this.#scheduler,
      random: new Random(seed, 'cluster maintenance'),
      count,
      trace,
      fail,
    }
    const ownerOf = (address: string) => this.#members.operated(this.#shardOf(address))
    const maintenance = new Maintenance({ ...deps, ownerOf, hasBuiltIns: false }, this.#plan.busyMs)
    try {
      this.#members.begin()
      const parts = { plan: this.#plan, members: this.#members, streams: this.#streams }
      const deploy = new Deploy({ ...deps, ...parts, random: new Random(seed, 'cluster deploy') })
      await this.#runUntil(() => this.#clients.open.length === 0 && this.#isOver)
      this.#record.trace('calm')
      this.#effects.isReliable = true
      this.#members.calm()
      for (const operator of this.#operators) operator.leave()
      await this.#runUntil(() => false)
      if (this.#record.failure === undefined) this.#check(maintenance, deploy)
    } catch (error) {
      this.#record.fail(error instanceof Error ? String(error.stack) : String(error))
    }
    this.#members.end()
    return {
      seed,
      failure: this.#record.failure,
      steps: this.#scheduler.steps,
      entries: this.#truths.reduce((sum, durableModel) => sum + durableModel.position, 0),
      crashes: this.#members.deaths,
      trace: this.#record.digest(),
      counts: this.#record.counts,
    }
  }

  get #isOver(): boolean {
    return this.#scheduler.now - START_MS > this.#plan.busyMs
  }

  async #runUntil(isDone: () => boolean): Promise<void> {
    const { stepsMax = STEPS_MAX } = this.#options
    while (this.#record.failure === undefined && !isDone()) {
      if (this.#scheduler.steps > stepsMax) return this.#record.fail(`no rest after ${stepsMax} tasks`)
      if (!(await this.#scheduler.step())) return
      this.#queues.check()
      this.#members.tempt()
    }
  }

  #check({ acknowledged }: Maintenance, deploy: Deploy): void {
    const { fail } = this.#record
    const shards: ShardEvidence[] = []
    for (const [number, durableModel] of this.#truths.entries()) {
      const owner = this.#members.ownerOf(number)
      const owned = owner?.shards.get(number)
      if (owned?.service === undefined || owned.journal === undefined)
        return this.#record.fail(`at rest, nobody owns shard ${number}`)
      shards.push({ journal: owned.journal, service: owned.service, bindings: owner!.bindings, durableModel })
    }
    for (const evidence of shards) for (const what of coveredEvents(evidence)) this.#record.count(what)
    const { given, broken, refusedUnheard } = this.#clients
    const of = (address: string) => shards[this.#shardOf(address)]!
    const { limits } = this.#plan
    const evidence = { shards, of, limits, given, effects: this.#effects, fail }
    deploy.check(evidence)
    checkAll(evidence)
    checkMaintenance(evidence, acknowledged)
    checkSends(evidence, this.#streams.sent)
    checkUnwantedReplies(evidence, refusedUnheard, broken)
    checkNoReply(evidence)
    checkBroken(evidence, broken)
    this.#checkCopies(shards)
  }

  /** Every standby's journal equals the owner's. */
  #checkCopies(shards: readonly ShardEvidence[]): void {
    for (const member of this.#members.all)
      for (const [number, { journal }] of member.shards) {
        if (journal === undefined) continue
        const owned = shards[number]!
        owned.durableModel.compare(journal)
        const [here, there] = [JSON.stringify(journal.taken()), JSON.stringify(owned.journal.taken())]
        if (here !== there)
          this.#record.fail(`${member.name} has read shard ${number} to ${here}, its owner to ${there}`)
      }
  }
}
