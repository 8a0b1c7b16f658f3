/**
 * Bounds the function calls and the allocated bytes of typical work, 4 to 10 % above the measured values. Unlike a time, they do not depend
 * on the machine. Raise a bound only for a change that is worth it, and give the reason in its commit.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { temporaryDirectory } from '#test/support/journal-files.js'

const BOUNDS = {
  workflow: { calls: 8_700, bytes: 77_500 },
  report: { calls: 51_000, bytes: 570_000 },
  event: { calls: 1_290, bytes: 13_900 },
  order: { calls: 28_500, bytes: 255_000 },
}

const program = fileURLToPath(new URL('program.js', import.meta.url))
const skip = !process.versions.node.startsWith('26.') && 'the bounds are those of Node.js 26'
// Functions from the compile cache are not counted.
const { NODE_COMPILE_CACHE, NODE_OPTIONS, ...env } = process.env

for (const [work, bounds] of Object.entries(BOUNDS))
  for (const [measure, max] of Object.entries(bounds))
    test(`one ${work} costs at most ${max} ${measure}`, { skip }, async t => {
      const { path, remove } = temporaryDirectory()
      t.after(remove)
      const args = ['--predictable', program, work, measure, path]
      const cost = Number((await promisify(execFile)(process.execPath, args, { env })).stdout)
      t.diagnostic(`${cost}`)
      assert.ok(cost <= max, `${cost} ${measure}`)
      assert.ok(cost > 0.8 * max, `${cost} ${measure}: lower the bound to keep the gain`)
    })
