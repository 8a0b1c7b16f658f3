/** An activity that kills its process suspends its actor. The log names it, and other activities get their results. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { bundled } from '#test/support/bundled.ts'
import { isSoak } from '#test/support/effort.ts'

const program = bundled(new URL('../support/deadly-program.ts', import.meta.url))

for (const how of isSoak ? ['exit', 'abort', 'memory'] : ['exit', 'abort'])
  test(`an activity that kills its process by ${how} suspends its actor, and no other`, t => {
    const path = mkdtempSync(join(tmpdir(), 'perdure-deadly-'))
    t.after(() => rmSync(path, { recursive: true, force: true, maxRetries: 20 }))
    const run = () =>
      spawnSync(process.execPath, ['--max-old-space-size=64', program, path, how], {
        encoding: 'utf8',
      })
    let last = run()
    let deaths = 0
    for (; last.status !== 0 && deaths < 15; deaths++) {
      last = run()
      assert.match(last.stderr, new RegExp(`worker/${how} work`), 'the next start names it')
    }
    assert.equal(deaths, 10, last.stderr)
    assert.deepEqual(JSON.parse(last.stdout), [
      ['a', 'done', 'a'],
      ['b', 'done', 'b'],
      [how, 'working', 'suspended'],
      ['y', 'done', 'y'],
      ['z', 'done', 'z'],
    ])
  })
