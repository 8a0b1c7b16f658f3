/** Plans for rows that need a data directory and a certain actor, which the seeds of a test run rarely bring together. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACCOUNT, RECORD_BYTES_MAX } from './actors/parts.ts'
import type { Kind, Node } from './actors/programs.ts'
import { drawPlan, type Move, type Plan } from './plan.ts'
import { play } from './play.ts'
import type { Actor } from './scene.ts'

async function played(
  actor: Actor,
  rows: readonly Move['row'][],
  choice = 0,
  setup: Partial<Plan> = {},
): Promise<string> {
  const { lines, findings } = await play({
    ...drawPlan(1, 'directory'),
    ...{ limits: {}, groups: [], actors: [actor], verifies: choice === 1 },
    ...setup,
    moves: rows.map(row => ({ row, key: actor.key, step: actor.key, choice })),
  })
  assert.deepEqual(findings, [], lines.join('\n'))
  return lines.join('\n')
}

const nodes = (...kinds: Kind[]): Node[] =>
  kinds.map((kind, index) => ({ kind, name: `a.${index}`, body: [] }))

test('the six promises hold after a deploy that is refused', async () => {
  const program = nodes('wait', 'pay')
  assert.match(
    await played({ type: 'order', key: 'a', program }, ['start', 'refused', 'send']),
    /order\/a: refused/,
  )
})

test('and for work that an edit or an import has not begun', async () => {
  const rows = ['start', 'beginsWork', 'beginsWork'] as const
  assert.match(
    await played({ type: 'order', key: 'a', program: nodes('wait') }, rows),
    /after an edit: 1 call.*after an import: 1 call/s,
  )
})

test('and for a timer that an edit adds to a state in which an actor waits', async () => {
  assert.match(
    await played({ type: 'order', key: 'a', program: nodes('wait') }, ['start', 'gainsTimer']),
    /has ended by the timer that an edit has added/,
  )
})

test('and for a renamed state and field, and their rollback', async () => {
  assert.match(
    await played({ type: 'order', key: 'a', program: nodes('wait') }, ['start', 'renamedClaim']),
    /keeps 3 amounts through .*an edited machine: accepted.*before its edit: accepted/,
  )
})

test('and for an idle run that a deploy breaks', async () => {
  const order = { type: 'order', key: 'a', program: nodes('wait') } as const
  assert.match(
    await played(order, ['start', 'listedRun'], 0, { host: 'virtual' }),
    /is listed until the rollback/,
  )
})

test('and for a field that an edit adds to a context whose function parses its input', async () => {
  assert.match(
    await played({ type: 'order', key: 'a', program: nodes('wait') }, ['start', 'editedFields']),
    /waits through an edit, .* and it pays 1005/,
  )
})

test('and for a store that changes its context in place', async () => {
  assert.match(
    await played({ type: 'order', key: 'a', program: nodes('wait') }, ['start', 'changeInPlace']),
    /has 2 items/,
  )
})

test('and for Temporal values and a shared object in a context', async () => {
  assert.match(
    await played({ type: 'order', key: 'a', program: nodes('wait') }, ['start', 'keptValues']),
    /has the days \[2\]/,
  )
})

test('and for the events in a mailbox at an upgrade with new schemas', async () => {
  for (const choice of [0, 1])
    assert.match(
      await played({ type: 'wallet', key: 'a', program: [] }, ['start', 'upgradeWithMailbox'], choice),
      choice === 0 ? /version 2: accepted; an operator upgrades wallet\/a: done/ : /version 2: accepted/,
    )
})

test('and for calls that wait beyond queueOffersMax, through a restart and an upgrade', async () => {
  const program: Node[] = [
    { kind: 'all', name: 'a.all', body: nodes('pay', 'each', 'pay', 'each', 'pay') },
    { kind: 'wait', name: 'a.last', body: [] },
  ]
  for (const isSlotShared of [true, false])
    assert.match(
      await played(
        { type: 'order', key: 'a', program },
        ['late', 'start', 'crash', 'newVersion', 'upgrade'],
        0,
        {
          hasOneSlot: true,
          isSlotShared,
          limits: { queueOffersMax: 1 },
        },
      ),
      /upgrades order\/a: done/,
    )
})

test('and for a record in chunks, through restarts and an erasure', async () => {
  const program = nodes('fill', 'wait', 'pay', 'fill', 'wait', 'pay', 'wait')
  for (const last of ['send', 'erase'] as const)
    await played({ type: 'order', key: 'a', program }, ['start', 'crash', 'send', 'crash', last], 0, {
      limits: { recordBytesMax: 16 * RECORD_BYTES_MAX },
    })
})

test('and for a redacted value that a worker gets after a restart', async () => {
  assert.match(
    await played({ type: 'wallet', key: 'a', program: [] }, ['start', 'redaction']),
    /charges the redacted card/,
  )
})

test('and for commands during the hook of a compaction, and after the restore of a bare journal', async () => {
  assert.match(
    await played({ type: 'wallet', key: 'a', program: [] }, ['start', 'compactInHook', 'restoreBare']),
    /in its hook .*acknowledged.*acknowledged.*\n.*restores its bare journal: done/,
  )
})

test('and for an order that is started again after a restore', async () => {
  assert.match(
    await played({ type: 'wallet', key: 'a', program: [] }, ['start', 'startAgainAfterRestore']),
    /starts order.*restores the backup: done.*starts order/,
  )
})

test('and for a machine that is edited under its version, and rolled back', async () => {
  const rows = ['send', 'editedMachine', 'send', 'crash', 'editedMachine', 'repeatAll', 'send'] as const
  assert.match(
    await played({ type: 'account', key: ACCOUNT, program: [] }, rows, 1),
    /an edited machine: accepted.*before its edit: accepted/s,
  )
})

test('and for a timer that an upgrade reschedules, also after a deploy in the test runtime', async () => {
  const order = { type: 'order', key: 'a', program: nodes('wait', 'pay') } as const
  for (const host of ['directory', 'virtual'] as const)
    assert.match(
      await played(order, ['start', 'rescheduledTimer', 'send'], 1, { host }),
      /version 2: accepted; renewal.* is rescheduled, .* makes 1 call/,
    )
})

test('and for a workflow whose date an upgrade corrects', async () => {
  const order = { type: 'order', key: 'a', program: nodes('wait', 'pay') } as const
  assert.match(
    await played(order, ['start', 'correctedSleep', 'send'], 0, { host: 'virtual' }),
    /version 2: accepted; lease.* is rescheduled, .* makes 1 call/,
  )
})

test('and for a history that is pruned across an edit', async () => {
  const setup = { hasRetention: true }
  assert.match(
    await played({ type: 'account', key: ACCOUNT, program: [] }, ['prunedAcrossEdit'], 0, setup),
    /an edited machine: accepted.* are pruned/,
  )
})

test('and for a start that is repeated after an erasure', async () => {
  const order = { type: 'order', key: 'a', program: nodes('wait', 'pay') } as const
  for (const [choice, type] of ['lease', 'renewal'].entries())
    assert.match(
      await played(order, ['start', 'repeatAfterErasure', 'send'], choice, { host: 'virtual' }),
      new RegExp(`${type}.* is erased, .* its repeated start gets AlreadyExists`),
    )
})
