import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ChildProgram } from '#test/support/child-program.ts'
import { isSoak } from '#test/support/effort.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

test('workflows that together exceed a heap of 128 MB are started, woken and ended', async t => {
  const { path, remove } = temporaryDirectory()
  const [count, kilobytes] = isSoak ? [50_000, 20] : [3_500, 40]
  const program = new URL('../support/small-heap-program.ts', import.meta.url)
  const execArgv = ['--max-old-space-size=128', '--max-semi-space-size=4']
  const child = new ChildProgram(program, [path, String(count), String(kilobytes)], { execArgv })
  t.after(() => child.end().then(remove))
  assert.equal(JSON.parse(await child.ready()).done, count)
})
