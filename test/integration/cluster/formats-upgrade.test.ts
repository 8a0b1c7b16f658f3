/**
 * The first release and this version in one cluster: each continues from the other's data, whichever starts first.
 *
 * `test/released/0.1/build.tar.gz` is that release without its dependencies, so that a checkout without history has
 * it. It was built from `git archive bf38792` by `esbuild runtime/index.ts journal/sqlite/writer/thread.ts
 * journal/checkpoint/worker.ts cluster/members/heartbeat-worker.ts --bundle --splitting --packages=external --platform=node
 * --format=esm --target=node20 --minify --keep-names '--entry-names=[name]'`.
 */

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { isDeepStrictEqual } from 'node:util'
import type { JournalEntry } from '#actors/model/commit.js'
import type { MemberRow } from '#cluster/index.js'
import * as current from '#runtime/index.js'
import { withCluster } from '#runtime/tools/cli/sources/source.js'
import { unpackInto } from '#test/released/archives.js'
import { ChildProgram } from '#test/support/child-program.js'
import { KEYS, travelWith } from '#test/support/journey.js'
import { serverFor } from '#test/support/nats/nats-fixture.js'
import { sourceRoot } from '#test/support/source-root.js'
import { memberLimits } from '#test/support/timeouts.js'
import { until, untilCostly } from '#test/support/until.js'
import type { VersionedMember } from '#test/support/versioned-member.js'

const PROGRAM = new URL('../../support/versioned-member.js', import.meta.url)
const CURRENT = new URL('../../../runtime/index.js', import.meta.url).href
/** The smallest number at which both members of every pair own a shard. */
const SHARDS = 4
const { journey, inn } = travelWith(current)

class Mixed {
  readonly #servers: string
  readonly #directory: string
  readonly #members = new Map<string, ChildProgram>()
  #steps = 0

  private constructor(servers: string, directory: string) {
    this.#servers = servers
    this.#directory = directory
  }

  static async open(t: TestContext): Promise<Mixed> {
    const { url } = await serverFor(t)
    const root = sourceRoot(dirname(fileURLToPath(import.meta.url)))
    // Inside the project, so that the old release resolves its dependencies.
    const directory = mkdtempSync(join(root, 'dist/released-'))
    const mixed = new Mixed(url, directory)
    t.after(async () => {
      await Promise.all([...mixed.#members.values()].map(child => child.end()))
      rmSync(directory, { recursive: true, force: true, maxRetries: 5 })
    })
    unpackInto(directory, '0.1/build.tar.gz')
    return mixed
  }

  /** A member whose name begins with `old` runs the first release. */
  async start(member: string): Promise<void> {
    const isOld = member.startsWith('old')
    const setting: VersionedMember = {
      version: isOld ? pathToFileURL(join(this.#directory, 'index.js')).href : CURRENT,
      options: {
        path: join(this.#directory, member),
        cluster: { servers: this.#servers, shards: SHARDS, member },
        // The old release ends its shards when a lease is overdue.
        limits: { ...memberLimits, leaseMs: 20_000, ...(!isOld && { formatWaitMs: 500 }) },
      },
    }
    const child = new ChildProgram(PROGRAM, [JSON.stringify(setting)])
    this.#members.set(member, child)
    await child.ready()
  }

  async stop(member: string): Promise<void> {
    await this.#members.get(member)!.end('SIGTERM')
  }

  /** Advances every journey by one step, through the handles of that member. */
  async walk(member: string): Promise<void> {
    const { process, output } = this.#members.get(member)!
    const printed = once(output, 'line')
    process.stdin!.write(`${++this.#steps}\n`)
    assert.deepEqual(JSON.parse(String((await printed)[0])), Array(KEYS.length).fill(this.#steps), member)
  }

  async members(): Promise<readonly MemberRow[]> {
    return (await withCluster({ nats: this.#servers }, cluster => cluster.tables())).members
  }

  /** What the console's views System and Type are told. */
  status() {
    return withCluster({ nats: this.#servers }, ({ api }) =>
      Promise.all([api.system(), api.definition({ type: journey.type })]),
    )
  }

  /** How many shards each member owns. */
  async owns(): Promise<Record<string, number>> {
    return Object.fromEntries((await this.members()).map(({ id, owns }) => [id, owns.length]))
  }

  async untilOwns(holds: (owns: Record<string, number>) => boolean): Promise<void> {
    let seen = {}
    const look = async () => {
      const owns = await this.owns()
      seen = owns
      return holds(owns) || undefined
    }
    await untilCostly(look, () => JSON.stringify(seen))
  }

  /** Provokes failed steps, whose entries use a newer format when that is allowed. Returns the formats written. */
  async formats(): Promise<readonly (number | undefined)[]> {
    await using client = await current.connect({ actors: [journey], servers: this.#servers })
    const formats = new Set<number | undefined>()
    for (const key of KEYS) {
      const actor = client.actor(journey, key)
      await assert.rejects(actor.ask({ type: 'TRIP' }), { code: 'StepFailed' })
      let last: Partial<JournalEntry> = {}
      for await (const entry of actor.history()) if (entry.outcome === 'failed') last = entry
      formats.add(last.format)
    }
    return [...formats]
  }

  /** Sends a blob, which the actor ignores. */
  async sendBlob(): Promise<void> {
    await using client = await current.connect({ actors: [journey], servers: this.#servers })
    await client.actor(journey, KEYS[0]!).send({ type: 'PHOTO', photo: new Blob(['photo']) } as never)
  }

  /** Asserts that no step was lost or applied twice. */
  async assertWhole(): Promise<void> {
    await using client = await current.connect({ actors: [journey, inn], servers: this.#servers })
    const steps = Array.from({ length: this.#steps }, (_, at) => at + 1)
    const stamps = steps.map(step => `stamp ${step}`)
    for (const key of KEYS) {
      const { context } = (await client.actor(journey, key).getSnapshot())!
      assert.deepEqual(context, { key, step: this.#steps, guided: this.#steps, stamps })
    }
    for (const step of steps) {
      const { guests } = (await client.actor(inn, `inn-${step}`).getSnapshot())!.context
      assert.deepEqual([...guests].sort(), [...KEYS].sort())
    }
  }
}

const share = (owns: Record<string, number>): boolean => Object.values(owns).every(count => count > 0)

test('a cluster of the first release is upgraded, after an upgrade that was rolled back', async t => {
  const cluster = await Mixed.open(t)
  await cluster.start('old-1')
  await cluster.walk('old-1')
  await assert.rejects(cluster.status(), /earlier version of Perdure, which cannot describe it/)
  await cluster.start('new-1')
  await cluster.untilOwns(share)
  await cluster.walk('new-1')
  const [system, { kind }] = await cluster.status()
  assert.match(system.notices.join(), /member old-1 runs an earlier version of Perdure/)
  assert.deepEqual(
    [system.load, system.queues, system.cluster?.members.length, kind],
    [undefined, undefined, 2, 'machine'],
  )
  await cluster.walk('old-1')
  await cluster.stop('new-1')
  await cluster.walk('old-1')
  await cluster.start('new-2')
  await cluster.untilOwns(share)
  await cluster.walk('old-1')
  assert.deepEqual(await cluster.formats(), [undefined])
  await assert.rejects(cluster.sendBlob(), {
    code: 'Unavailable',
    message: /until all members .* are upgraded/,
  })
  await cluster.stop('old-1')
  await cluster.walk('new-2')
  await until(async () => isDeepStrictEqual(await cluster.formats(), [2]) || undefined)
  await cluster.sendBlob()
  await cluster.assertWhole()
})

test('a first-release member that joins newer members gets no shards, but its handles work', async t => {
  const cluster = await Mixed.open(t)
  await cluster.start('new-1')
  await cluster.walk('new-1')
  await cluster.start('old-1')
  await cluster.walk('old-1')
  await cluster.start('new-2')
  await cluster.untilOwns(owns => owns['new-1']! > 0 && owns['new-2']! > 0)
  await cluster.walk('old-1')
  await cluster.stop('new-1')
  await cluster.untilOwns(owns => owns['new-2'] === SHARDS)
  await cluster.walk('old-1')
  await cluster.walk('new-2')
  const found = (await cluster.members()).map(({ id, isOutdated, owns }) => [id, isOutdated, owns.length])
  assert.deepEqual(found, [
    ['new-2', false, SHARDS],
    ['old-1', true, 0],
  ])
  await cluster.assertWhole()
})
