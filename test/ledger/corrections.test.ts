import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawPlan } from './plan.ts'
import { play } from './play.ts'

test('the six promises hold through each correction, beside a run whose record is full', async () => {
  const program = (['saga', 'fill', 'pay'] as const).map(kind => ({ kind, name: `a.${kind}`, body: [] }))
  const rows = [
    'start',
    'send',
    'answers',
    'latePatch',
    'missingInput',
    'returnedGenerator',
    'uncaughtSubclass',
    'laxToolSchema',
  ] as const
  for (const host of ['virtual', 'directory'] as const) {
    const { lines, findings } = await play({
      ...drawPlan(1, host),
      ...{ limits: {}, groups: [] },
      actors: [{ type: 'order', key: 'a', program }],
      moves: rows.map(row => ({ row, key: 'a', step: 'a', choice: 0 })),
    })
    assert.deepEqual(findings, [], lines.join('\n'))
    assert.equal(lines.filter(line => line.endsWith('with the correction')).length, 5)
  }
})
