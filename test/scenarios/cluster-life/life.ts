/** Plays a plan on a cluster under load, and then audits every state, history and event. */
import { setTimeout as delay } from 'node:timers/promises'
import { toErrorValue } from '#actors/codec/codec.ts'
import { connect, defineStore, PerdureError } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { until, untilCostly } from '#test/support/until.ts'
import { Cluster } from './cluster.ts'
import { type Absence, describeStep, type Plan, type Step, type Trouble } from './plan.ts'
import { defineTally } from './tally.ts'

const tally = defineTally(defineStore)
const KEYS = Array.from({ length: 24 }, (_, n) => `t-${n}`)
/** The pause between two rounds of the load, in each of which every actor gets one number. */
const ROUND_PAUSE_MS = 400
const ROUNDS_FOR_A_PURGE_MIN = 12
const RESTART_WAIT_MS = 120_000
const DOCTOR_PAUSES_MS = { first: 500, last: 2_000, factor: 1.5 }

type Client = Awaited<ReturnType<typeof connect>>

export interface LifeOptions {
  /** The built checkout whose code the members run. By default it is this one. */
  readonly checkout?: string | undefined
  onStep?(description: string): void
}

/** Resolves with the broken promises. */
export async function playLife(plan: Plan, { checkout = '.', onStep }: LifeOptions = {}): Promise<string[]> {
  const limits = { memberRestartMsMax: plan.waitsForRestarts ? RESTART_WAIT_MS : 0 }
  await using cluster = await Cluster.open({ members: plan.members, checkout, limits })
  await cluster.startAll()
  const logger = { warn() {}, error() {} }
  await using client = await connect({ actors: [tally], servers: cluster.server.url, logger })
  const life = new Life(cluster, client)
  const findings: string[] = []
  try {
    await life.age()
    for (const step of plan.steps) {
      onStep?.(describeStep(step))
      await life.take(step)
    }
  } catch (error) {
    findings.push(toErrorValue(error).message)
  }
  return [...findings, ...(await life.audit())]
}

class Life {
  readonly #cluster: Cluster
  readonly #client: Client
  /** The number of rounds that every actor has acknowledged. */
  #rounds = 0
  #isLoaded = true
  readonly #load: Promise<void>
  readonly #erased: string[] = []

  constructor(cluster: Cluster, client: Client) {
    this.#cluster = cluster
    this.#client = client
    this.#load = this.#sendRounds()
    // The audit awaits the load, and so reports its failure.
    this.#load.catch(() => {})
  }

  async #sendRounds(): Promise<void> {
    while (this.#isLoaded) {
      await Promise.all(KEYS.map(key => this.#add(key, this.#rounds + 1)))
      this.#rounds++
      await delay(ROUND_PAUSE_MS)
    }
  }

  async #add(key: string, n: number): Promise<void> {
    await untilCostly(() => this.#client.actor(tally, key).ask({ type: 'ADD', n }, { id: String(n) }))
  }

  async #awaitRounds(count: number): Promise<void> {
    const goal = this.#rounds + count
    await until(() => this.#rounds >= goal || undefined)
  }

  /** Purges the log, so that it no longer has the beginnings of the histories. */
  async age(): Promise<void> {
    await this.#awaitRounds(2)
    await this.#heal([await this.#createCustomer()])
  }

  async take(step: Step): Promise<void> {
    if (step.kind === 'outage') return this.#outage(step.absences, step.troubles)
    if (step.kind === 'loss of all disks') return this.#loseAllDisks(step.signal)
    for (const member of this.#cluster.members) {
      await this.#cluster.end(member, 'SIGTERM')
      await this.#heal([])
    }
  }

  async #loseAllDisks(signal: Absence['signal']): Promise<void> {
    const cluster = this.#cluster
    await Promise.all(cluster.members.map(member => cluster.end(member, signal)))
    for (const member of cluster.members) cluster.emptyDisk(member)
    await cluster.startAll()
    await this.#awaitRounds(1)
    // The audit would find a lost history too, but only after the wait for a healthy cluster has timed out.
    for (const key of KEYS) await this.#client.actor(tally, key).getSnapshot({ atSeq: 1 })
    await this.#heal([])
  }

  async #outage(absences: readonly Absence[], troubles: readonly Trouble[]): Promise<void> {
    const cluster = this.#cluster
    for (const { member, signal, losesDisk } of absences) {
      await cluster.end(member, signal)
      if (losesDisk) cluster.emptyDisk(member)
    }
    await this.#awaitRounds(2)
    const unerased: string[] = []
    for (const trouble of troubles) {
      if (trouble === 'restart of NATS') await cluster.server.restart()
      await this.#awaitRounds(trouble === 'purge' ? this.#roundsForAPurge() : 1)
      if (trouble !== 'erasure') continue
      const customer = await this.#createCustomer()
      if (!(await this.#erase(customer))) unerased.push(customer)
    }
    await this.#heal(unerased)
  }

  /**
   * After this many rounds, each shard has had two further checkpoints, so its log is purged unless something holds it.
   * With the limits of these members, a checkpoint is due when the history has grown by an eighth.
   */
  #roundsForAPurge(): number {
    return Math.max(ROUNDS_FOR_A_PURGE_MIN, Math.ceil(this.#rounds / 3))
  }

  async #createCustomer(): Promise<string> {
    const key = `customer-${this.#erased.length}-${this.#rounds}`
    await this.#add(key, 1)
    return key
  }

  /** Resolves with false if the cluster asks for the erasure to be repeated. */
  async #erase(key: string): Promise<boolean> {
    try {
      await this.#client.actor(tally, key).erase({ wait: true })
      this.#erased.push(key)
      return true
    } catch (error) {
      if (error instanceof PerdureError && error.retryable) return false
      throw error
    }
  }

  /**
   * Starts the stopped members, waits until `doctor` finds nothing bad, and repeats the erasures that have failed.
   */
  async #heal(unerased: readonly string[]): Promise<void> {
    await this.#cluster.startAll()
    await this.#untilHealthy()
    for (const key of unerased) await untilCostly(async () => (await this.#erase(key)) || undefined)
    await this.#awaitRounds(1)
  }

  async #untilHealthy(): Promise<void> {
    let report = ''
    const isHealthy = async () => {
      const { stdout, stderr } = await perdure(undefined, 'doctor', '--nats', this.#cluster.server.url)
      report = stdout + stderr
      return (/^good +shards/m.test(report) && !/^bad /m.test(report)) || undefined
    }
    await until(isHealthy, () => report, DOCTOR_PAUSES_MS)
  }

  /** Ends the load, and resolves with the broken promises. */
  async audit(): Promise<string[]> {
    this.#isLoaded = false
    await this.#load
    const findings = this.#cluster.crashed.map(member => `member ${member} has ended by itself`)
    const check = (key: string, promise: () => Promise<string | undefined>) =>
      promise()
        .catch((error: unknown) => toErrorValue(error).message)
        .then(finding => finding !== undefined && findings.push(`${key}: ${finding}`))
    await Promise.all([
      ...KEYS.map(key => check(key, () => this.#checkActor(key))),
      ...KEYS.map(key => check(key, () => this.#checkConsumed(key))),
      ...this.#erased.map(key => check(key, () => this.#checkErased(key))),
    ])
    return findings
  }

  async #checkActor(key: string): Promise<string | undefined> {
    const actor = this.#client.actor(tally, key)
    const context = (await actor.getSnapshot())?.context
    if (context?.last !== this.#rounds || context.outOfOrder > 0)
      return `its state is ${JSON.stringify(context)} after ${this.#rounds} rounds`
    let entries = 0
    for await (const _ of actor.history()) entries++
    // The first entry is the actor's start.
    return entries === this.#rounds + 1
      ? undefined
      : `its history has ${entries} of ${this.#rounds + 1} entries`
  }

  /** An event may be consumed again after a kill, but none may be left out or overtake an earlier one. */
  async #checkConsumed(key: string): Promise<string | undefined> {
    const consumed = () => this.#cluster.consumed.get(key) ?? []
    await until(
      () => consumed().includes(this.#rounds) || undefined,
      () => String(consumed()),
    )
    const firstArrivals = [...new Set(consumed())]
    const isComplete =
      firstArrivals.length === this.#rounds && firstArrivals.every((n, index) => n === index + 1)
    return isComplete ? undefined : `its events were consumed as ${consumed()}`
  }

  async #checkErased(key: string): Promise<string | undefined> {
    const snapshot = await this.#client.actor(tally, key).getSnapshot()
    return snapshot === undefined ? undefined : 'it was erased, but can still be read'
  }
}
