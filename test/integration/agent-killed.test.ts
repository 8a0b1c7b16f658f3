/** An agent whose process is killed while the model answers, and while a tool works. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { callsTools, hangs, says, startModelServer } from '../../examples/agents/model-server.js'
import { ChildProgram } from '../support/child-program.js'
import { temporaryDirectory } from '../support/journal-files.js'
import { until } from '../support/until.js'

test('what was recorded is not asked for again, and a tool call keeps its id', async t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  await using server = await startModelServer([
    hangs,
    callsTools(['refund', { cents: 5 }]),
    hangs,
    response => response.end('refunded'),
    hangs,
    says('Done'),
  ])
  const program = () =>
    new ChildProgram(new URL('../support/agent-program.js', import.meta.url), [path, server.url])
  for (const requests of [1, 3, 5]) {
    const child = program()
    await until(() => server.requests.length === requests || undefined)
    child.process.kill('SIGKILL')
    await child.ended()
  }
  assert.equal(await program().ready(), 'Done 30')
  const model = '/chat/completions'
  const paths = server.requests.map(one => one.path)
  assert.deepEqual(paths, [model, model, '/refund', '/refund', model, model])
  assert.deepEqual(server.requests[2]?.body, server.requests[3]?.body)
})
