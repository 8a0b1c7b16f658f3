/**
 * Bounds the function calls and the allocated bytes of typical work, 4 to 10 % above the highest measured values.
 * Unlike a time, they hardly depend on the machine. The bytes vary by a few percent between runs, for example because
 * `waitFor` loads an order again if it has already ended, so set a bound from several runs under load.
 * Raise a bound only for a change that is worth it, and give the reason in its commit.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

/** `bytes` are those of unoptimized code. `warmBytes` need a long warm-up, so only the soak measures them. */
const BOUNDS = {
  workflow: { calls: 9_250, bytes: 112_000, warmBytes: 77_500 },
  report: { calls: 53_500, bytes: 540_000, warmBytes: 570_000 },
  event: { calls: 1_410, bytes: 24_800, warmBytes: 13_900 },
  order: { calls: 28_500, bytes: 328_000, warmBytes: 255_000 },
}

const program = fileURLToPath(new URL('program.ts', import.meta.url))
const skip = !process.versions.node.startsWith('26.') && 'the bounds are those of Node.js 26'
// Functions from the compile cache are not counted.
const { NODE_COMPILE_CACHE, NODE_OPTIONS, ...env } = process.env

async function assertCosts(
  t: TestContext,
  work: string,
  mode: 'cold' | 'warm',
  bounds: Record<string, number>,
) {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const flags = mode === 'cold' ? ['--predictable', '--max-opt=1'] : ['--predictable']
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, program, work, mode, path], {
    env,
  })
  t.diagnostic(stdout.trim())
  for (const [measure, max] of Object.entries(bounds)) {
    const cost = JSON.parse(stdout)[measure]
    assert.ok(cost <= max, `${cost} ${measure}`)
    // The bytes have no lower bound, because an event can allocate much less on a busy machine.
    if (measure === 'calls') assert.ok(cost > 0.8 * max, `${cost} calls: lower the bound to keep the gain`)
  }
}

for (const [work, { calls, bytes, warmBytes }] of Object.entries(BOUNDS)) {
  test(`one ${work} costs at most ${calls} calls and ${bytes} bytes`, { skip }, t =>
    assertCosts(t, work, 'cold', { calls, bytes }),
  )
  if (isSoak)
    test(`one ${work} costs at most ${warmBytes} bytes in optimized code`, { skip }, t =>
      assertCosts(t, work, 'warm', { bytes: warmBytes }),
    )
}
