/** What a `Timeout` says of the id that it names. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRuntime, defineMachine } from '#runtime/index.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })

test('a timeout in an embedded runtime warns only of an id that the runtime has generated', async () => {
  await using rt = await createRuntime({ actors: [counter], path: temporaryDirectory().path })
  const ask = (options: { id?: string }) =>
    rt.actor(counter, 'c').ask({ type: 'ADD', n: 1 }, { ...options, until: () => false, timeoutMs: 1 })
  await assert.rejects(ask({}), { code: 'Timeout', message: /soon forgets a generated id/ })
  await assert.rejects(ask({ id: 'mine' }), { code: 'Timeout', message: /'mine' to get the outcome$/ })
})
