/** examples/shop as a user runs it, against the bundled package. It declares its own services, so it is compiled by itself. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { ChildProgram } from '../support/child-program.js'
import { temporaryDirectory } from '../support/journal-files.js'
import { until } from '../support/until.js'

const ROOT = new URL('../../../', import.meta.url)
const { NODE_TEST_CONTEXT: _, ...env } = process.env
const run = (program: string, ...args: string[]) =>
  promisify(execFile)(program, args, { cwd: fileURLToPath(ROOT), env })

test('the shop type-checks and passes its own tests', async () => {
  await run('node_modules/.bin/tsc', '-p', 'examples/shop')
  const { stdout } = await run(
    process.execPath,
    '--test',
    '--test-reporter=tap',
    'examples/shop/shop.test.ts',
  )
  assert.match(stdout, /# pass 6\n# fail 0/)
})

test('the shop delivers an order, goes on after a kill, and stops in order', async t => {
  const { path, remove } = temporaryDirectory()
  for (const [key, signal, end] of [
    ['o-1', 'SIGKILL', 'SIGKILL'],
    ['o-2', 'SIGTERM', 0],
  ] as const) {
    const shop = new ChildProgram(new URL('examples/shop/main.ts', ROOT), [], {
      env: { SHOP_PATH: path, PORT: '0' },
    })
    t.after(() => shop.end())
    const lines: string[] = []
    shop.output.on('line', line => lines.push(line))
    await until(() => lines.find(line => line.startsWith('The shop is open')))
    assert.match(lines.join('\n'), new RegExp(`"duplicate":true.*"state":"delivered".*"key":"${key}"`, 's'))
    await shop.end(signal)
    assert.equal(await shop.ended(), end)
  }
  remove()
})
