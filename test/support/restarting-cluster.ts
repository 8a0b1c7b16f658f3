/**
 * A cluster of the members `a`, `b` and `c`, which have run before under their names. Its log was purged, and
 * `checkpointHistory` is off, so only the journals of each shard's owner and standby have the first entries of the old
 * actors.
 */
import assert from 'node:assert/strict'
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { after, type TestContext } from 'node:test'
import type { Limits } from '#actors/limits/limits.ts'
import { LogFloors } from '#cluster/checkpoints/log-floor.ts'
import type { ClusterConnection } from '#cluster/connection/connection.ts'
import { namesOf, shardOf } from '#cluster/connection/names.ts'
import { assign } from '#cluster/members/assignment.ts'
import { shardsIn } from '#runtime/core/shard/directory-mode.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { defineWorkflow, step } from '#runtime/index.ts'
import { ChildProgram } from './child-program.ts'
import { connectionFor } from './cluster-log.ts'
import { strict } from './http-fixture.ts'
import { temporaryDirectory } from './journal-files.ts'
import { isSettled, UNTIL_DRAINED } from './members.ts'
import { add, RepairFixture } from './repair-fixture.ts'
import { NEVER_MS } from './timeouts.ts'
import { until, untilEqual } from './until.ts'

export const SHARDS = [0, 1, 2, 3, 4, 5]
export const CHECKPOINTS_OFTEN = {
  checkpointCheckMs: 50,
  checkpointEntriesMin: 1,
  checkpointEntriesPerActor: 1,
}
const IDS = ['a', 'b', 'c']
/** No test ends because the wait has run out, unless it sets a limit of its own. */
const LIMITS = { ...UNTIL_DRAINED, memberRestartMsMax: NEVER_MS, shardRetryMs: 1_000, movedJournalMs: 50 }

const job = defineWorkflow({
  type: 'job',
  version: '1',
  *run() {
    return yield* step('work', () => 'done')
  },
})

export function keyIn(shard: number, prefix: string, type = 'strict'): string {
  for (let n = 0; ; n++)
    if (shardOf(`${type}/${prefix}-${n}`, SHARDS.length) === shard) return `${prefix}-${n}`
}

/** Waits until the shard is neither open nor being opened on the member. Only then does `whileClosed` run its work. */
async function untilClosed(member: ClusterMember, shard: number): Promise<void> {
  const look = async () => {
    let isClosed: true | undefined
    await member.whileClosed(shard, async () => {
      isClosed = true
    })
    return isClosed
  }
  await until(look, () => `shard ${shard} is open, busy or broken on member ${member.membership.id}`)
}

const saved = temporaryDirectory()
after(() => saved.remove())
let saving: Promise<void> | undefined

export class RestartingCluster {
  readonly ids = IDS
  readonly fixture: RepairFixture
  connection!: ClusterConnection
  /** The member that runs in a child process, if any. It lacks the workflow, and so must be killed before it is used. */
  child: ChildProgram | undefined
  readonly #members = new Map<string, ClusterMember>()
  readonly #limits: Partial<Limits>
  #jobs = 0

  private constructor(fixture: RepairFixture, limits: Partial<Limits>) {
    this.fixture = fixture
    this.#limits = { ...LIMITS, ...limits }
  }

  /**
   * Starts the members on a copy of the saved cluster.
   * @param inChild the member that runs in a child process
   */
  static async open(
    t: TestContext,
    limits: Partial<Limits> = {},
    inChild?: string,
  ): Promise<RestartingCluster> {
    saving ??= RestartingCluster.#save(t)
    await saving
    const cluster = await RestartingCluster.#create(t, limits)
    const { fixture } = cluster
    await fixture.server.kill()
    rmSync(fixture.server.storeDir, { recursive: true })
    cpSync(join(saved.path, 'nats'), fixture.server.storeDir, { recursive: true })
    for (const id of IDS) cpSync(join(saved.path, id), fixture.path(id), { recursive: true })
    await fixture.server.restart()
    cluster.connection = await connectionFor(t, fixture.server.url)
    await Promise.all(IDS.map(id => (id === inChild ? cluster.#startChild(id) : cluster.start(id))))
    await cluster.#untilTidy()
    return cluster
  }

  static async #create(t: TestContext, limits: Partial<Limits>): Promise<RestartingCluster> {
    // Before the server stops.
    t.after(() =>
      Promise.all([cluster.child?.end(), ...[...cluster.#members.keys()].map(id => cluster.stop(id))]),
    )
    const cluster = new RestartingCluster(await RepairFixture.open(t, [strict, job]), limits)
    cluster.fixture.settings = { checkpointHistory: false }
    return cluster
  }

  static async #save(t: TestContext): Promise<void> {
    const cluster = await RestartingCluster.#create(t, {})
    const { fixture } = cluster
    const first = await cluster.start('a', CHECKPOINTS_OFTEN)
    const floors = new LogFloors(await connectionFor(t, fixture.server.url), { names: namesOf() })
    const purge = async (shard: number) => {
      await add(first, keyIn(shard, 'old'), 3)
      const journal = first.shard(shard)!.journal!
      // A checkpoint includes the entries that are not materialized.
      journal.materialize()
      await until(() => journal.backlog().segments === 0 || undefined)
      const { position } = journal
      await until(async () => {
        await add(first, keyIn(shard, 'filler'), 1)
        return ((await floors.get(shard))?.position ?? 0) > position || undefined
      })
    }
    await Promise.all(SHARDS.map(purge))
    await Promise.all(['b', 'c'].map(id => cluster.start(id)))
    await cluster.#untilTidy()
    await Promise.all(IDS.map(id => cluster.stop(id)))
    await fixture.server.kill()
    cpSync(fixture.server.storeDir, join(saved.path, 'nats'), { recursive: true })
    for (const id of IDS) cpSync(fixture.path(id), join(saved.path, id), { recursive: true })
  }

  /** The members that run in this process. */
  get running(): ClusterMember[] {
    return [...this.#members.values()]
  }

  member(id: string): ClusterMember {
    return this.#members.get(id)!
  }

  /** For each running member, the member that it waits for. */
  awaited(): (string | undefined)[] {
    return this.running.map(({ membership }) => membership.awaited.wait?.member)
  }

  /** @param id names the directory, and by default the member */
  async start(id: string, limits: Partial<Limits> = {}, name = id): Promise<ClusterMember> {
    const settings = { shards: SHARDS.length, zone: id, member: name }
    this.#members.set(id, await this.fixture.start(id, settings, { ...this.#limits, ...limits }))
    return this.member(id)
  }

  stop(id: string): Promise<void> {
    this.#members.delete(id)
    return this.fixture.stop(id)
  }

  /** Runs a workflow with an activity on every shard. */
  async assertServes(): Promise<void> {
    const run = async (shard: number) => {
      const handle = this.running[0]!.actor(job, keyIn(shard, `job-${this.#jobs++}`, 'job'))
      await handle.start()
      assert.equal(await handle.output(), 'done')
    }
    await Promise.all(SHARDS.map(run))
  }

  /** Whether the owner and the standby of each shard have its whole history, as far as they run in this process. */
  isCopiedTwice(): boolean {
    return this.running.every(member =>
      SHARDS.filter(shard => member.membership.assignedTo(shard).includes(member.membership.id)).every(
        shard => {
          const journal = member.shard(shard)?.journal
          return journal?.historyFrom === 1 && journal.position > 0
        },
      ),
    )
  }

  /** Waits until all shards have settled with their histories, and reads the old actors' entries. */
  async untilWhole(): Promise<void> {
    const count = this.running.length + (this.child?.isRunning ? 1 : 0)
    const isDone = (member: ClusterMember) =>
      member.membership.members().length === count && isSettled(member)
    await until(() => (this.running.every(isDone) && this.isCopiedTwice()) || undefined)
    for (const shard of SHARDS) {
      const seqs = []
      for await (const { seq } of this.running[0]!.actor(strict, keyIn(shard, 'old')).history())
        seqs.push(seq)
      assert.deepEqual(seqs, [1, 2, 3, 4])
    }
  }

  /** Also waits until the members have deleted the journals of the shards that they had only while others started. */
  async #untilTidy(): Promise<void> {
    const assignments = assign(
      IDS.map(id => ({ id, zone: id })),
      SHARDS.length,
    )
    const assignedTo = (id: string) =>
      SHARDS.filter(shard => assignments[shard]!.owner === id || assignments[shard]!.standby === id)
    await this.untilWhole()
    // A journal that is still being loaded from a checkpoint is not in the member's directory yet.
    for (const [id, member] of this.#members)
      for (const shard of SHARDS) if (!assignedTo(id).includes(shard)) await untilClosed(member, shard)
    await untilEqual(() => IDS.map(id => shardsIn(this.fixture.path(id)).toSorted()), IDS.map(assignedTo))
  }

  async #startChild(id: string): Promise<void> {
    const cluster = { servers: this.fixture.server.url, shards: SHARDS.length, zone: id, member: id }
    const options = { path: this.fixture.path(id), cluster, limits: this.#limits }
    this.child = await ChildProgram.start(new URL('./strict-member.ts', import.meta.url), [
      JSON.stringify(options),
    ])
  }
}
