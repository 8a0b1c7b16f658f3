/**
 * A member is frozen for longer than its lease and resumes unaware, after other members have taken over its shards. For
 * a longer freeze: PERDURE_FREEZE_MS=15000.
 */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { freeze, thaw } from '#test/support/faults/processes.ts'
import type { Run } from '#test/support/faults/till.ts'
import { TillFixture } from '#test/support/faults/till-fixture.ts'
import type { TillMember } from '#test/support/faults/till-member.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { stopwatch } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const FREEZE_MS = Number(process.env.PERDURE_FREEZE_MS ?? 10_000)

/** The activity runs that a member has started and not finished. */
function inHandOf(runs: readonly Run[], member: string): Run[] {
  const own = runs.filter(run => run.member === member)
  const ended = new Set(own.filter(({ what }) => what === 'ended').map(({ key }) => key))
  return own.filter(({ key, what }) => what !== 'ended' && !ended.has(key))
}

async function frozenFixture(t: TestContext) {
  const { url } = await serverFor(t)
  const servers = [url]
  const fixture = await TillFixture.open(t, { servers: [servers, servers, servers], clientServers: servers })
  return { fixture, frozen: fixture.members[0] as TillMember }
}

/** Makes the member believe that it keeps its shards, until the log refuses its commits. */
async function trustWrongly(member: TillMember) {
  member.process.kill('SIGUSR2')
  await until(() => (member.logged.some(({ isBlind }) => isBlind) ? true : undefined))
}

/** Freezes a member that owns shards and runs activities. Thaws it well after the others have taken over. */
async function frozenFor(t: TestContext, fixture: TillFixture, frozen: TillMember) {
  await until(() =>
    inHandOf(fixture.runs, frozen.id).some(({ work }) => work === 'print') ? true : undefined,
  )
  await freeze(frozen.process)
  const elapsedMs = stopwatch()
  t.after(() => frozen.process.kill('SIGCONT'))
  const inHand = inHandOf(fixture.runs, frozen.id)
  const owned = frozen.owned
  const [takenOverMs, servedMs] = await Promise.all([
    fixture.takenOver(fixture.members.filter(member => member !== frozen)),
    fixture.served(),
  ])
  t.diagnostic(
    `frozen with ${owned.length} shards and ${inHand.length} works in hand: ` +
      `taken over after ${takenOverMs} ms, every till served after ${servedMs} ms`,
  )
  await delay(Math.max(0, FREEZE_MS - elapsedMs()))
  await thaw(frozen.process)
  return { inHand, owned }
}

test('an owner frozen for longer than its lease has its late results dropped, and rejoins', async t => {
  const { fixture, frozen } = await frozenFixture(t)
  const { inHand } = await frozenFor(t, fixture, frozen)
  const ownedAgainMs = await fixture.settled()
  const servedAgainMs = await fixture.served()
  t.diagnostic(
    `thawed after ${FREEZE_MS} ms: a member with a share again after ${ownedAgainMs} ms, then every till served within ${servedAgainMs} ms`,
  )
  t.diagnostic(
    `it lost: ${[...new Set(frozen.losses.map(({ name, message }) => `${name}: ${message}`))].join(' | ')}`,
  )
  const history = await fixture.checked()
  const prints = inHand.filter(({ work }) => work === 'print')
  for (const { key, task } of prints) {
    const of = history.entries.filter(
      ({ entry: { command } }) => command.kind === 'result' && taskOf(command.token) === task,
    )
    assert.ok(
      of.every(({ member }) => member !== frozen.id),
      `${key}: what the frozen one brought was taken`,
    )
  }
})

test('the log refuses the commits of an owner that wrongly trusts its lease after a freeze', async t => {
  const { fixture, frozen } = await frozenFixture(t)
  await trustWrongly(frozen)
  const { owned, inHand } = await frozenFor(t, fixture, frozen)
  await until(
    () => (frozen.losses.some(({ name }) => name === 'FencedError') ? true : undefined),
    () => JSON.stringify(frozen.logged),
  )
  await fixture.settled()
  await fixture.served()
  const fenced = frozen.losses.filter(({ name }) => name === 'FencedError')
  t.diagnostic(
    `${owned.length} shards, ${inHand.length} works in hand; ${fenced.length} fenced: ${fenced[0]?.message}`,
  )
  assert.ok(fenced.length > 0)
  await fixture.checked()
})

function taskOf(token: { actor: string; incarnation: number; epoch: number; task: number }): string {
  return `${token.actor}:${token.incarnation}.${token.epoch}.${token.task}`
}
