/** Agents with the oldest supported release of the AI SDK. All other tests use the release in the lock file. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { root } from '#test/support/root.ts'

const require = createRequire(import.meta.url)
const TESTS = [
  '../contracts/agent-loop.test.ts',
  '../machines/agent/agent.test.ts',
  '../machines/agent/model-activity.test.ts',
  '../machines/agent/settings-of-sdk.test.ts',
]

/**
 * These tests compare an agent's requests with those of the SDK's own loop. Before 7.1.16, that loop forgot the tools
 * that a search had found in an earlier answer, whereas an agent keeps them with every version.
 */
const COMPARISONS_WITH_SDK = 'the agent sends the requests of ToolLoopAgent'

/** Runs the tests in a process in which `ai` is the package `ai-oldest`. Its output begins with the SDK's version. */
const PROGRAM = `
  import { createRequire, registerHooks } from 'node:module'
  registerHooks({ resolve: (name, context, next) => next(name.replace(/^ai(?=$|\\/)/, 'ai-oldest'), context) })
  console.log(createRequire(import.meta.resolve('ai'))('../package.json').version)
  await Promise.all(${JSON.stringify(TESTS)}.map(name => import(name)))`

test('agents work with the lowest version of the AI SDK that package.json allows', async () => {
  const { peerDependencies } = require(join(root, 'package.json'))
  const flags = [
    '--test-reporter=tap',
    `--test-skip-pattern=${COMPARISONS_WITH_SDK}`,
    `--import=${pathToFileURL(join(root, 'test/runner/property-defaults.mjs'))}`,
  ]
  const { NODE_TEST_CONTEXT: _, ...env } = process.env
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', PROGRAM], {
    cwd: import.meta.dirname,
    env: { ...env, PERDURE_TEST_EFFORT: 'short' },
  }).catch(error => assert.fail(error.stdout + error.stderr))
  assert.equal(stdout.split('\n')[0], peerDependencies.ai.slice(1))
  assert.match(stdout, /# pass [1-9]\d\n# fail 0/)
})
