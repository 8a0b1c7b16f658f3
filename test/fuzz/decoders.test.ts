import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { isSoak } from '#test/support/effort.ts'

test('seeded inputs are decoded or refused, within the caps on time and memory', () => {
  const program = fileURLToPath(new URL('run.ts', import.meta.url))
  const inputs = isSoak ? 10_000 : 2_000
  const run = spawnSync(process.execPath, [program, '--inputs', String(inputs)], { encoding: 'utf8' })
  assert.equal(run.status, 0, run.stdout + run.stderr)
  const rows = run.stdout
    .trim()
    .split('\n')
    .map(line => JSON.parse(line) as { name: string; decoded: number; refused: number })
  assert.equal(
    rows.reduce((sum, row) => sum + row.decoded + row.refused, 0),
    inputs,
  )
  // Otherwise the inputs would not reach beyond the first check, or not be damaged.
  for (const { name, decoded, refused } of rows)
    if (decoded + refused > 50) assert.ok(decoded > 0 && refused > 0, name)
})
