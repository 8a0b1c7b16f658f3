/** Agents with the oldest supported release of the AI SDK. All other tests use the release in the lock file. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { sourceRoot } from '#test/support/source-root.js'

const require = createRequire(import.meta.url)
const TESTS = [
  '../contracts/agent-loop.test.js',
  '../machines/agent/agent.test.js',
  '../machines/agent/model-activity.test.js',
  '../machines/agent/settings-of-sdk.test.js',
]

/** Runs the tests in a process in which `ai` is the package `ai-oldest`. Its output begins with the SDK's version. */
const PROGRAM = `
  import { createRequire, registerHooks } from 'node:module'
  registerHooks({ resolve: (name, context, next) => next(name.replace(/^ai(?=$|\\/)/, 'ai-oldest'), context) })
  console.log(createRequire(import.meta.resolve('ai'))('../package.json').version)
  await Promise.all(${JSON.stringify(TESTS)}.map(name => import(name)))`

test('agents work with the lowest version of the AI SDK that package.json allows', async () => {
  const { peerDependencies } = require(join(sourceRoot(import.meta.dirname), 'package.json'))
  const { NODE_TEST_CONTEXT: _, ...env } = process.env
  const { stdout } = await promisify(execFile)(process.execPath, ['--test-reporter=tap', '-e', PROGRAM], {
    cwd: import.meta.dirname,
    env: { ...env, PERDURE_TEST_EFFORT: 'short' },
  }).catch(error => assert.fail(error.stdout + error.stderr))
  assert.equal(stdout.split('\n')[0], peerDependencies.ai.slice(1))
  assert.match(stdout, /# pass [1-9]\d\n# fail 0/)
})
