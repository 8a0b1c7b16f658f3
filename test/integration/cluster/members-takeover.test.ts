/** Members that die or freeze: other members take over within a lease, and no shard has two owners. */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { limits } from '#actors/limits/limits.ts'
import { ChildProgram } from '#test/support/child-program.ts'
import {
  OwnersFixture,
  type OwnSample,
  type ShardOwner,
  tenuresOf,
  until,
} from '#test/support/cluster-member.ts'
import { isSoak } from '#test/support/effort.ts'
import { memberLimits, stopwatch } from '#test/support/timeouts.ts'

const PROGRAM = new URL('../../support/member-child.ts', import.meta.url)
const SHARDS = 16

interface Child {
  readonly process: ChildProcess
  readonly samples: OwnSample[]
  readonly thaws: { readonly thawed: number; readonly isValid: boolean }[]
  owns(): number
  /** The last reason that it reported for not being allowed to own shards. */
  reason(): string | undefined
}

/** Both members own their assigned shards. */
const areSettled = ({ membership, owned }: ShardOwner, child: Child): boolean => {
  const meant = membership.wanted().own
  return child.owns() > 0 && child.owns() === SHARDS - meant.size && owned.length === meant.size
}

async function childFor(
  t: TestContext,
  fixture: OwnersFixture,
  id: string,
  { env = {} }: { env?: Record<string, string> } = {},
): Promise<Child> {
  const setting = {
    id,
    cluster: { servers: fixture.server.url },
    shards: SHARDS,
    foundedMs: Date.now(),
  }
  const { process, output } = new ChildProgram(PROGRAM, [JSON.stringify(setting)], { env })
  t.after(() => process.kill('SIGKILL'))
  let reason: string | undefined
  const child: Child = {
    process,
    samples: [],
    thaws: [],
    reason: () => reason,
    owns: () => child.samples.at(-1)?.owned.length ?? 0,
  }
  output.on('line', line => {
    const printed = JSON.parse(line) as { atNs?: string } & Record<string, unknown>
    if (printed.atNs !== undefined)
      child.samples.push({ ...(printed as unknown as OwnSample), atNs: BigInt(printed.atNs) })
    reason = typeof printed.reason === 'string' ? printed.reason : undefined
    if (printed.thawed !== undefined) child.thaws.push(printed as unknown as Child['thaws'][number])
  })
  return child
}

test('the shards of a killed member are taken over, and never have two owners', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS })
  const a = await fixture.join('a')
  const tookMs: number[] = []
  let samples: OwnSample[] = []
  for (const id of isSoak ? ['b', 'c', 'd'] : ['b']) {
    const child = await childFor(t, fixture, id)
    await until(`${id} owns`, () => areSettled(a, child))
    child.process.kill('SIGKILL')
    const killed = stopwatch()
    await until('a owns all', () => a.owned.length === SHARDS)
    tookMs.push(killed())
    samples = [...samples, ...child.samples]
  }
  t.diagnostic(
    `kill -9 to all shards owned by the survivor: ${tookMs.join(', ')} ms (term ${limits.leaseMs} ms)`,
  )
  tenuresOf([...samples, ...fixture.samples])
})

test('shards that a stopping member could not hand over go to their standbys on the other host', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS, limits: memberLimits })
  const { owners } = fixture
  const leaving = await fixture.join('a1', { host: 'a' })
  for (const id of ['a2', 'b1', 'b2']) await fixture.join(id, { host: id[0]! })
  const isSettled = ({ membership, owned }: ShardOwner) =>
    membership.members().length === owners.length &&
    [...membership.wanted().own].every(shard => owned.includes(shard))
  await until('all own their shards', () => owners.every(isSettled))
  const shards = leaving.owned
  const standbys = shards.map(shard => leaving.membership.assignedTo(shard)[1])
  // Nothing is handed over, as while the next owners fetch long histories.
  for (const { membership } of owners) t.mock.method(membership, 'handOvers', () => [])
  await leaving.leave(0)
  const successors = () =>
    shards.map(shard => owners.find(({ owned }) => owned.includes(shard))?.membership.id)
  await until('all are taken over', () => !successors().includes(undefined))
  assert.deepEqual(successors(), standbys)
})

test('a frozen member knows on thawing, before anything runs, that it is invalid; it rejoins', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS })
  const a = await fixture.join('a')
  const child = await childFor(t, fixture, 'b')
  await until('b owns', () => areSettled(a, child))
  child.process.kill('SIGSTOP')
  await until('a owns all', () => a.owned.length === SHARDS)
  child.process.kill('SIGCONT')
  await until('b owns again', () => areSettled(a, child))
  // A busy machine causes short stalls too. The longest stall is the freeze.
  const longest = () => child.thaws.toSorted((one, other) => other.thawed - one.thawed)[0]
  await until('it thawed', () => (longest()?.thawed ?? 0) > limits.leaseMs / 2)
  assert.equal(longest()?.isValid, false)
  child.process.kill('SIGKILL')
  tenuresOf([...child.samples, ...fixture.samples])
})

test('a freeze shorter than a lease costs no shard', async t => {
  const fixture = await OwnersFixture.open(t, { shards: SHARDS })
  const a = await fixture.join('a')
  const child = await childFor(t, fixture, 'b')
  await until('b owns', () => areSettled(a, child))
  const before = child.samples.at(-1)?.owned
  child.process.kill('SIGSTOP')
  await delay(limits.leaseMs / 2)
  child.process.kill('SIGCONT')
  await until('it thawed', () => child.thaws.length > 0)
  const count = child.samples.length
  await until('b goes on', () => child.samples.length > count + 20 && child.owns() > 0)
  assert.deepEqual(child.samples.at(-1)?.owned, before)
  child.process.kill('SIGKILL')
  tenuresOf([...child.samples, ...fixture.samples])
})

for (const [word, offMs] of [
  ['ahead of', limits.clockSkewMsMax * 3],
  ['behind', limits.clockSkewMsMax * -3],
] as const)
  test(`a member whose clock is ${word} the servers' is assigned no shards, and reports why`, async t => {
    const fixture = await OwnersFixture.open(t, { shards: SHARDS })
    const a = await fixture.join('a')
    const directory = mkdtempSync(join(tmpdir(), 'perdure-skew-'))
    t.after(() => rmSync(directory, { recursive: true }))
    const shift = join(directory, 'shift.cjs')
    writeFileSync(shift, `const now = Date.now; Date.now = () => now() + ${offMs}`)
    // Unlike `--import`, `--require` also reaches the heartbeat thread.
    const child = await childFor(t, fixture, 'b', {
      env: { NODE_OPTIONS: `--require ${JSON.stringify(shift)}` },
    })
    const isOff = (): boolean => a.membership.members().some(one => one.id === 'b' && one.skewed)
    await until('b says that its clock is off', isOff)
    await until('a owns all', () => a.owned.length === SHARDS && a.membership.wanted().own.size === SHARDS)
    // A heartbeat that is delayed shows a smaller difference.
    const reason =
      /the clock of member b differs from the NATS servers' by -?[56]\d\d\d ms; the limit is 2000/
    await until('b knows why', () => reason.test(child.reason() ?? ''))
  })
