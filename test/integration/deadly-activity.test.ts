/** An activity that kills its process suspends its actor, or fails under the deprecated names. The log names it, and concurrent activities get their results. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { bundled } from '#test/support/bundled.js'
import { isSoak } from '#test/support/effort.js'

const program = bundled(new URL('../support/deadly-program.js', import.meta.url))

/** The deprecated names give up after half as many deaths, so outside a soak they take the costly ways. */
function waysOf(isDeprecated: boolean): string[] {
  if (isSoak) return ['exit', 'abort', 'memory']
  return isDeprecated ? ['abort', 'memory'] : ['exit']
}

for (const { label, isDeprecated } of BOTH_NAMES)
  suite(`an activity that kills its process: ${label}`, () => {
    for (const how of waysOf(isDeprecated))
      test(`by ${how} is given up, and no other activity is`, t => {
        const path = mkdtempSync(join(tmpdir(), 'perdure-deadly-'))
        t.after(() => rmSync(path, { recursive: true, force: true, maxRetries: 20 }))
        const run = () =>
          spawnSync(process.execPath, ['--max-old-space-size=64', program, path, how, label], {
            encoding: 'utf8',
          })
        let last = run()
        let deaths = 0
        for (; last.status !== 0 && deaths < 15; deaths++) {
          last = run()
          assert.match(last.stderr, new RegExp(`worker/${how} work`), 'the next start names it')
        }
        assert.equal(deaths, isDeprecated ? 5 : 10, last.stderr)
        assert.deepEqual(JSON.parse(last.stdout), [
          ['a', 'done', 'a'],
          ['b', 'done', 'b'],
          isDeprecated ? [how, 'failed', 'Poisonous'] : [how, 'working', 'suspended'],
          ['y', 'done', 'y'],
          ['z', 'done', 'z'],
        ])
      })
  })
