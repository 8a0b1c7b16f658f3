/**
 * A fault test's setup: three members that host `till` actors, under continuous load. At the end the whole history is
 * checked against the clients' answers and the recorded side effects.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { limitsWith } from '#actors/limits/limits.ts'
import { connectCluster } from '#cluster/connection/connection.ts'
import { assign } from '#cluster/members/assignment.ts'
import { commitForm } from '#journal/segment/commit-bytes.ts'
import { waitForStreams } from '#runtime/api/nats/connect-cluster.ts'
import { connect } from '#runtime/connect.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { isSoak } from '../effort.ts'
import {
  checkAcknowledged,
  checkReceived,
  checkRuns,
  checkSent,
  checkSnapshots,
  type History,
  readHistory,
} from '../history-checker.ts'
import { faultTestLimits } from '../timeouts.ts'
import { until } from '../until.ts'
import { type Run, runsIn, tally, tillOf } from './till.ts'
import { TillLoad } from './till-load.ts'
import { TillMember } from './till-member.ts'

const NAME = 'tills'
const SHARDS = isSoak ? 12 : 6
/** Lines of each member's output to show when a wait times out. */
const LINES_SEEN = 20

export interface TillFixtureOptions {
  /** The server URLs for each member. */
  readonly servers: readonly (readonly string[])[]
  /** The server URLs for the clients. */
  readonly clientServers: readonly string[]
  readonly replicas?: number
}

export class TillFixture {
  readonly members: readonly TillMember[]
  readonly load: TillLoad
  readonly #t: TestContext
  readonly #directory: string
  readonly #servers: readonly string[]

  private constructor(
    t: TestContext,
    parts: { members: readonly TillMember[]; load: TillLoad; directory: string; servers: readonly string[] },
  ) {
    this.#t = t
    this.members = parts.members
    this.load = parts.load
    this.#directory = parts.directory
    this.#servers = parts.servers
  }

  /** Resolves once every member owns the shards assigned to it and every till has answered. */
  static async open(t: TestContext, options: TillFixtureOptions): Promise<TillFixture> {
    const { servers, clientServers, replicas = 1 } = options
    const directory = mkdtempSync(join(tmpdir(), 'perdure-tills-'))
    const members: TillMember[] = []
    t.after(async () => {
      await Promise.all(members.map(member => member.kill()))
      rmSync(directory, { recursive: true, force: true, maxRetries: 20 })
    })
    for (const [n, of] of servers.entries()) {
      const cluster = { servers: of, name: NAME, member: `m${n}`, shards: SHARDS, replicas }
      members.push(await TillMember.start(t, { directory, cluster }))
    }
    const client = await connect({
      actors: [tillOf(), tally],
      servers: clientServers,
      name: NAME,
      limits: faultTestLimits,
    })
    const load = new TillLoad(client)
    t.after(async () => {
      load.abandon()
      await client[Symbol.asyncDispose]()
    })
    const fixture = new TillFixture(t, { members, load, directory, servers: clientServers })
    await fixture.#balanced()
    await fixture.served()
    return fixture
  }

  /** Unlike after `settled`, no hand-over is still to come. */
  async #balanced(): Promise<void> {
    const assigned = assign(this.members, SHARDS)
    const hasItsShards = ({ id, owned }: TillMember) =>
      assigned.every(({ owner }, shard) => owned.includes(shard) === (owner === id))
    await until(
      () => this.members.every(hasItsShards) || undefined,
      () => this.#seen,
    )
  }

  /** Resolves once every shard has one owner, and every member some shards. */
  async settled(): Promise<number> {
    const since = performance.now()
    await until(
      () => {
        const owned = this.members.flatMap(member => member.owned)
        const isWhole = owned.length === SHARDS && new Set(owned).size === SHARDS
        return isWhole && this.members.every(member => member.owned.length > 0) ? true : undefined
      },
      () => this.#seen,
    )
    return Math.round(performance.now() - since)
  }

  /** Milliseconds until the given members own all shards. */
  async takenOver(by: readonly TillMember[]): Promise<number> {
    const since = performance.now()
    await until(
      () => (new Set(by.flatMap(member => member.owned)).size === SHARDS ? true : undefined),
      () => this.#seen,
    )
    return Math.round(performance.now() - since)
  }

  /** Milliseconds until every till has answered a command sent from now on. */
  served(): Promise<number> {
    return this.load.served(() => this.#seen)
  }

  /** The last lines of each member's output. */
  get #seen(): string {
    return this.members
      .flatMap(({ id, logged }) => logged.slice(-LINES_SEEN).map(line => `${id}: ${JSON.stringify(line)}`))
      .join('\n')
  }

  /** The side effects recorded so far. */
  get runs(): Run[] {
    return runsIn(this.#directory)
  }

  /** Ends the load and runs all checks on the history. */
  async checked(): Promise<History> {
    const { load, runs } = this
    await load.end()
    const connection = await connectCluster(
      { servers: this.#servers },
      'checker',
      limitsWith(faultTestLimits),
    )
    try {
      const own = { clock: new SystemClock(), limits: limitsWith(faultTestLimits) }
      // After a partition the servers may briefly have no leader.
      const history = await until(async () => {
        const layout = await waitForStreams(connection, NAME, { mustExist: true }, own)
        return readHistory({ connection, layout, form: commitForm, ...own })
      })
      checkAcknowledged(history, load.acknowledged)
      checkSnapshots(history, [...load.acknowledged, ...load.shown])
      checkReceived(history)
      checkSent(history, SHARDS)
      checkRuns(history, this.runs)
      assert.ok(load.acknowledged.length > 0 && runs.length > 0)
      this.#t.diagnostic(
        `${load.acknowledged.length} commands acknowledged, ${load.shown.length} states shown, ` +
          `${history.entries.length} entries, ${history.heard.length} events, ` +
          `${this.runs.filter(({ what }) => what === 'begun').length} works, ` +
          `${load.errorCodes.length} errors to clients (${[...new Set(load.errorCodes)].join(', ') || 'none'})`,
      )
      return history
    } finally {
      await connection.close()
    }
  }
}
