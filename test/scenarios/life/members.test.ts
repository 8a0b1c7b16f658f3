/** A short life on two members and the real clock: a killed member, and rolling deploys of edits. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { limits as usual } from '#actors/limits/limits.ts'
import { verifyJournal } from '#runtime/core/engine/index.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { startNatsServer } from '#runtime/tools/testing/nats-server/start-server.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import { historyOf, listeningLogger } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { joinMember, owningAll, untilSettled } from '#test/support/members.ts'
import { until, untilMatches } from '#test/support/until.ts'
import { type Code, contextIn, definitionsOf, FIRST_CODE } from './service.ts'

const keep = { entries: 24 }
/** The slack that docs/operate/retention.md states for this `keep`. */
const SLACK_ENTRIES = 16
const SHARDS = 4
const ADDRESSES = ['device/a', 'device/b', 'tally/a', 'tally/b', 'loop/a']

class TwoMembers {
  readonly logger = listeningLogger()
  readonly members = new Map<string, ClusterMember>()
  types = definitionsOf(FIRST_CODE, keep, { isDown: false })
  /** The context that each actor had after each entry, by its address and the entry's number. */
  readonly #contexts = new Map<string, unknown>()
  readonly #directory = temporaryDirectory()
  readonly #servers: string

  private constructor(servers: string) {
    this.#servers = servers
  }

  static async open(t: TestContext): Promise<TwoMembers> {
    const server = await startNatsServer()
    const cluster = new TwoMembers(server.url)
    t.after(async () => {
      for (const member of cluster.members.values()) await member.stop()
      await server.stop()
      cluster.#directory.remove()
    })
    return cluster
  }

  optionsOf(member: string) {
    const cluster = { servers: this.#servers, shards: SHARDS, member }
    return { path: join(this.#directory.path, member), cluster, limits: { retentionSweepMs: 200 } }
  }

  async start(id: string): Promise<ClusterMember> {
    const member = await joinMember({
      ...this.optionsOf(id),
      actors: Object.values(this.types),
      logger: this.logger,
    })
    this.members.set(id, member)
    return member
  }

  /** Replaces one member after the other. */
  async deploy(code: Code): Promise<void> {
    this.types = definitionsOf(code, keep, { isDown: false })
    for (const id of ['m1', 'm2']) {
      await this.members.get(id)?.stop()
      await this.start(id)
      await owningAll(...this.members.values())
    }
  }

  actor(address: string) {
    const [type, key] = address.split('/') as ['device' | 'tally' | 'loop', string]
    return this.members.get('m2')!.actor(this.types[type], key)
  }

  async sendEach(events: number): Promise<void> {
    const sendTo = async (address: string) => {
      for (let n = 0; n < events; n++) {
        await this.actor(address).send({ type: 'PING' })
        const snapshot = (await this.actor(address).getSnapshot())!
        this.#contexts.set(`${address} ${snapshot.seq}`, contextIn(snapshot))
      }
    }
    await Promise.all(ADDRESSES.map(sendTo))
  }

  /** Waits until each history has at most `surplus` entries too many, and compares its base with the real state. */
  async untilPruned(surplus: number): Promise<void> {
    for (const address of ADDRESSES) {
      const actor = this.actor(address)
      // A history that is pruned while it is read fails that read.
      const read = () => historyOf(actor).catch(() => undefined)
      const history = await untilMatches(
        read,
        found => found !== undefined && found.length <= keep.entries + surplus,
      )
      assert.ok(history!.length >= keep.entries, `${address} has only ${history!.length} entries`)
      const atSeq = history![0]!.seq - 1
      const base = await actor.getSnapshot({ atSeq }).catch(error => assert.equal(error.code, 'NotFound'))
      const context = this.#contexts.get(`${address} ${atSeq}`)
      if (base && context !== undefined) assert.deepEqual(contextIn(base), context, `the base of ${address}`)
    }
  }
}

test('histories are pruned through a takeover and rolling deploys', async t => {
  const cluster = await TwoMembers.open(t)
  const argument = JSON.stringify({ ...cluster.optionsOf('m1'), keep })
  const doomed = await ChildProgram.start(new URL('./member.ts', import.meta.url), [argument])
  t.after(() => doomed.end())
  const survivor = await cluster.start('m2')
  await until(() => survivor.membership.members().length === 2 || undefined)
  await untilSettled(survivor)
  assert.ok(survivor.owned.length < SHARDS)
  await cluster.sendEach(70)

  await doomed.end('SIGKILL')
  await until(() => survivor.owned.length === SHARDS || undefined)
  await cluster.sendEach(5)
  await cluster.untilPruned(0)

  // Each of these edits leaves kept entries that the new code cannot replay.
  await cluster.deploy({ ...FIRST_CODE, handler: 1 })
  await cluster.sendEach(21)
  await cluster.untilPruned(SLACK_ENTRIES)
  await cluster.deploy({ ...FIRST_CODE, handler: 1, transition: 1, delay: 1 })
  await cluster.sendEach(12)
  await cluster.untilPruned(SLACK_ENTRIES)
  await cluster.sendEach(40)
  await cluster.untilPruned(0)

  for (const member of cluster.members.values())
    for (const shard of member.owned) {
      const { journal, service } = member.shard(shard)!
      assert.deepEqual(verifyJournal(journal!, service!.bindings, usual).differences, [])
    }
  assert.deepEqual(
    cluster.logger.logged.filter(line => /history/.test(line)),
    [],
  )
})
