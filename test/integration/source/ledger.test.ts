/** The ledger (test/ledger), with clients that also publish to the stream of a source. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan, type Move } from '#test/ledger/plan.ts'
import { play } from '#test/ledger/play.ts'
import { QUEUE_FATES } from '#test/ledger/queued-events.ts'
import { report } from '#test/ledger/shrink.ts'
import { isSoak } from '#test/support/effort.ts'
import { between } from '#test/support/faults/link.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { rawStream } from '#test/support/source-fixture.ts'

for (let seed = isSoak ? 1 : 2; seed <= (isSoak ? 60 : 3); seed++)
  test(`the six promises hold with a source for the seed ${seed}`, async t => {
    const { url: servers } = await serverFor(t)
    const drawn = drawPlan(seed, seed % 3 === 0 ? 'cluster' : 'directory')
    const moves = drawn.moves.flatMap((move, index): Move[] =>
      index % 2 === 0 ? [move] : [{ ...move, row: 'source' }, move],
    )
    moves.splice(4, 0, { ...moves[0]!, row: 'catchesUp' })
    const plan = { ...drawn, moves }
    const result = await play(plan, { stream: { servers, ...(await rawStream(t, servers)) } })
    if (result.findings.length > 0) assert.fail(report(plan, result))
    assert.match(result.lines.join(), /deadlines pass/)
    assert.match(result.lines.join(), /to the stream/)
  })

for (const [name, setup] of Object.entries({
  'the defaults': {},
  'a low limit': { limits: { deployCommandsMax: 4 } },
  'a cluster': { host: 'cluster' },
} as const))
  test(`the six promises hold for queued events, with ${name}`, async t => {
    const { url: servers } = await serverFor(t)
    const moves = QUEUE_FATES.map((_, choice): Move => ({ row: 'queuedEvents', key: 'a', step: 'a', choice }))
    const plan = { ...drawPlan(1, 'directory'), limits: {}, groups: [], moves, ...setup }
    const result = await play(plan, { stream: { servers, ...(await rawStream(t, servers)) } })
    if (result.findings.length > 0) assert.fail(report(plan, result))
    assert.equal(result.lines.filter(line => line.includes('queued notes')).length, QUEUE_FATES.length)
  })

test('catching up keeps the promises with small limits', async t => {
  const { url: servers } = await serverFor(t)
  const drawn = drawPlan(1, 'directory')
  const moves = [0, 1].map((choice): Move => ({ ...drawn.moves[0]!, row: 'catchesUp', choice }))
  const plan = { ...drawn, limits: { activeActorsMax: 1 }, moves }
  const result = await play(plan, { stream: { servers, ...(await rawStream(t, servers)) } })
  if (result.findings.length > 0) assert.fail(report(plan, result))
  assert.match(result.lines.join(), /deadlines pass/)
})

for (const host of ['directory', 'cluster'] as const)
  test(`equal payments each count once, through a backlog and a crash (${host})`, async t => {
    const { url: servers } = await serverFor(t)
    const moves = [0, 1].map((choice): Move => ({ row: 'equalPayments', key: 'a', step: 'a', choice }))
    const plan = { ...drawPlan(1, host), limits: {}, groups: [], moves }
    const result = await play(plan, { stream: { servers, ...(await rawStream(t, servers)) } })
    if (result.findings.length > 0) assert.fail(report(plan, result))
    assert.equal(result.lines.filter(line => line.includes('gets 7 equal payments')).length, 2)
  })

for (const host of ['directory', 'cluster'] as const)
  test(`the events of a busy actor each count once, through crashes and a repeat in another trace (${host})`, async t => {
    const { url: servers } = await serverFor(t)
    const moves: Move[] = [{ row: 'busyActor', key: 'a', step: 'a', choice: 0 }]
    const plan = { ...drawPlan(1, host), limits: {}, groups: [], moves }
    const result = await play(plan, { stream: { servers, ...(await rawStream(t, servers)) } })
    if (result.findings.length > 0) assert.fail(report(plan, result))
    assert.match(result.lines.join(), /gets 72 events twice/)
  })

for (const host of ['directory', 'cluster'] as const)
  test(`payments beat their deadline while the source is cut off (${host})`, async t => {
    const { url: servers } = await serverFor(t)
    const link = await between(servers)
    t.after(() => link.close())
    // The choice 0 adds a crash.
    const choices = isSoak ? [0, 1] : [1]
    const moves = choices.map((choice): Move => ({ row: 'sourceOutage', key: 'a', step: 'a', choice }))
    const plan = { ...drawPlan(1, host), limits: {}, groups: [], moves }
    const result = await play(plan, { stream: { servers, link, ...(await rawStream(t, servers)) } })
    if (result.findings.length > 0) assert.fail(report(plan, result))
    assert.equal(result.lines.filter(line => line.includes('source is cut off')).length, moves.length)
  })
