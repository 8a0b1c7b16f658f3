/**
 * A rolling deploy: members are replaced one by one with code that adds a type and a version, while clients of both releases use them.
 * The deploy may lose, refuse or reorder no command. The exception is an old member that has started while all new
 * members were down: that member refuses the new type, and starts actors on the old version.
 */
import type { Command } from '#actors/model/command.ts'
import { actorsOf, type Evidence, entriesOf } from '../checks/evidence.ts'
import { type ParcelContext, type Release, SCANS } from '../machines/parcel.ts'
import type { Random } from '../random.ts'
import type { Scheduler } from '../scheduler.ts'
import type { ClusterPlan } from './cluster-plan.ts'
import type { Members } from './members.ts'
import type { SharedStreams } from './shared-streams.ts'

interface DeployDeps {
  readonly scheduler: Scheduler
  readonly random: Random
  readonly plan: ClusterPlan
  readonly members: Members
  readonly streams: SharedStreams
  count(what: string): void
}

const POLL_MS = 50

export class Deploy {
  readonly #deps: DeployDeps
  /** By address, the release of the client that started the parcel. */
  readonly #parcels = new Map<string, Release>()

  constructor(deps: DeployDeps) {
    const { scheduler, random, plan } = deps
    this.#deps = deps
    if (!plan.deploys) return
    this.#order('old')
    scheduler.schedule(random.between(0, plan.busyMs), () => this.#replace(0))
  }

  /** Continues with the next slot once this one runs the new code. */
  #replace(slot: number): void {
    const { scheduler, random, plan, members, count } = this.#deps
    if (slot === plan.members) return count('a deploy ended')
    if (members.replace(slot) !== 'new') return void scheduler.schedule(POLL_MS, () => this.#replace(slot))
    for (const release of ['new', 'old', 'new'] as const) this.#order(release)
    scheduler.schedule(random.pick([0, 200, 1_500]), () => this.#replace(slot + 1))
  }

  /** Starts a parcel and scans it, without waiting for replies. Only a client whose type has older versions names its own. */
  #order(release: Release): void {
    const { scheduler, random, streams } = this.#deps
    const target = `parcel/p${this.#parcels.size}`
    this.#parcels.set(target, release)
    const publish = (command: Command) => streams.publish(command.commandId, { command })
    const version = release === 'new' ? { callerVersion: '2' } : {}
    publish({ kind: 'start', commandId: `${target} start`, target, input: {}, ...version })
    const scan = (n: number): void => {
      publish({ kind: 'message', commandId: `${target} ${n}`, target, event: { type: 'SCAN', n } })
      if (n < SCANS) scheduler.schedule(random.pick([0, 30, 800]), () => scan(n + 1))
    }
    scheduler.schedule(random.between(0, 300), () => scan(1))
  }

  check(evidence: Evidence): void {
    const { fail } = evidence
    const { startedUnaware, refusedUnaware } = this.#deps.members
    const isRefused = (address: string) =>
      address.startsWith('label/') && refusedUnaware.has(address) && entriesOf(evidence, address).length === 0
    const found = new Map([...actorsOf<ParcelContext>(evidence, 'parcel')].map(one => [one.id, one]))
    const scans = Array.from({ length: SCANS }, (_, at) => at + 1).join()
    for (const [address, release] of this.#parcels) {
      const parcel = found.get(address)
      // The manual states this exception and the next: such a member cannot tell the deploy from a rollback.
      if (parcel?.status === 'error' && isRefused(`label/${parcel.key}`)) continue
      if (parcel?.status !== 'done')
        return fail(`after the deploy, ${address} is ${parcel?.status ?? 'missing'}`)
      const { context, key, durableModel } = parcel
      if (context.scans.join() !== scans) fail(`after the deploy, ${address} has the scans ${context.scans}`)
      const { version } = durableModel.records.get(address)!
      if (release === 'new' && version !== '2' && !startedUnaware.has(address))
        fail(`${address} was started by a client with version 2, and runs version ${version}`)
      const labels = entriesOf(evidence, `label/${key}`).filter(({ command }) => command.kind === 'start')
      if (version === '2' && (labels.length !== 1 || context.label !== `for ${key}`))
        fail(`after the deploy, ${address} has ${labels.length} labels, and got '${context.label}'`)
    }
    for (const { journal } of evidence.shards)
      for (const { command, error } of journal.deadLetters(undefined, Number.MAX_SAFE_INTEGER))
        if (/^(parcel|label)\//.test(command.target) && !isRefused(command.target))
          fail(`after the deploy, ${command.commandId} is a dead letter: ${error.message}`)
  }
}
