/** Plans for rows that need a data directory and a certain actor, which the seeds of a test run rarely bring together. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan, type Move } from './plan.js'
import { play } from './play.js'
import type { Actor } from './scene.js'

async function played(actor: Actor, rows: readonly Move['row'][], choice = 0): Promise<string> {
  const { lines, findings } = await play({
    ...drawPlan(1, 'directory'),
    ...{ limits: {}, groups: [], actors: [actor], verifies: choice === 1 },
    moves: rows.map(row => ({ row, key: actor.key, step: actor.key, choice })),
  })
  assert.deepEqual(findings, [], lines.join('\n'))
  return lines.join('\n')
}

test('the six promises hold after a deploy that is refused', async () => {
  const program = (['wait', 'pay'] as const).map((kind, index) => ({ kind, name: `a.${index}`, body: [] }))
  assert.match(
    await played({ type: 'order', key: 'a', program }, ['start', 'refused', 'send']),
    /order\/a: refused/,
  )
})

test('and for the events in a mailbox at an upgrade with new schemas', async () => {
  for (const choice of [0, 1])
    assert.match(
      await played({ type: 'wallet', key: 'a', program: [] }, ['start', 'upgradeWithMailbox'], choice),
      choice === 0 ? /version 2: accepted; an operator upgrades wallet\/a: done/ : /version 2: accepted/,
    )
})
