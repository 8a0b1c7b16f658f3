/** The ledger (test/ledger) on a cluster of two members. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from '#test/ledger/plan.ts'
import { play } from '#test/ledger/play.ts'
import { playSeed } from '#test/ledger/seeds.ts'
import { isSoak } from '#test/support/effort.ts'

const SEEDS = isSoak ? Array.from({ length: 30 }, (_, index) => index + 1) : [4, 5]

for (const seed of SEEDS)
  test(`the six promises hold on a cluster for the seed ${seed}`, async () => {
    const { failure } = await playSeed(seed, { onCluster: true })
    if (failure !== undefined) assert.fail(failure)
  })

test('and for a consumer group while deploys turn the export of events off and on', async () => {
  const plan = drawPlan(1, 'cluster')
  const account = plan.actors.filter(({ type }) => type === 'account')
  const rows = ['send', 'switchedExport', 'send', 'switchedExport', 'send'] as const
  const moves = account.flatMap(({ key }) => rows.map(row => ({ row, key, step: key, choice: 0 })))
  const { lines, findings } = await play({ ...plan, actors: account, groups: ['account'], moves })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(lines.join(), /exportEvents: false: accepted.*exportEvents: true: accepted/)
})

test('and when shards return to members that have deleted their journals', async () => {
  const plan = drawPlan(1, 'cluster')
  const account = plan.actors.find(({ type }) => type === 'account')!
  const { key } = account
  const moves = (['send', 'secondZone', 'send'] as const).map(row => ({ row, key, step: key, choice: 0 }))
  const { lines, findings } = await play({ ...plan, actors: [account], groups: ['account'], moves })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(lines.join(), /their journals are deleted/)
})

test('and while the members wait for one that restarts', async () => {
  const plan = drawPlan(1, 'cluster')
  const account = plan.actors.find(({ type }) => type === 'account')!
  const { key } = account
  const moves = (isSoak ? [0, 1, 2] : [0]).flatMap(choice =>
    (['send', 'awaitedRestart', 'send'] as const).map(row => ({ row, key, step: key, choice })),
  )
  const { lines, findings } = await play({ ...plan, actors: [account], groups: ['account'], moves })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(lines.join(), /wait for one that restarts, while .*another member fails/)
})

test('and when all members lose their disks', async () => {
  const plan = drawPlan(1, 'cluster')
  const account = plan.actors.find(({ type }) => type === 'account')!
  const order = plan.actors.find(({ type }) => type === 'order')!
  const moves = (
    [
      ['send', account],
      ['start', order],
      ['lostDisks', order],
      ['send', account],
    ] as const
  ).map(([row, { key }]) => ({ row, key, step: key, choice: 0 }))
  const { lines, findings } = await play({ ...plan, actors: [account, order], groups: ['account'], moves })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(lines.join(), /erases .*; all members lose their disks/)
})

test('and for local consumers', async () => {
  const plan = drawPlan(1, 'cluster')
  const account = plan.actors.find(({ type }) => type === 'account')!
  const { key } = account
  const moves = [0, 5].map(choice => ({ row: 'localConsumers' as const, key, step: key, choice }))
  const { lines, findings } = await play({ ...plan, actors: [account], groups: [], moves })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(
    lines.join(),
    /local consumers handle [1-9].*a member fails.*handle [1-9].*handler always fails.*an operator pauses/,
  )
})

test('and for queued messages and calls', async () => {
  const { lines, findings } = await play({
    ...drawPlan(1, 'cluster'),
    limits: {},
    groups: [],
    moves: (['sendsNotes', 'queuedCalls', 'quarantinedCalls'] as const).flatMap(row =>
      [0, 1].map(choice => ({ row, key: 'a', step: 'a', choice })),
    ),
  })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(
    lines.join(),
    /sends, and is opened.*sends, and is canceled.*calls, and is opened.*calls, and is canceled/,
  )
})

test("and for a grant's values and the end of a stream of events", async () => {
  const { lines, findings } = await play({
    ...drawPlan(1, 'cluster'),
    moves: [{ row: 'auction', key: 'a', step: 'a', choice: 0 }],
  })
  assert.deepEqual(findings, [], lines.join('\n'))
  assert.match(lines.join(), /a page follows the auction to its end, while a member fails/)
})
