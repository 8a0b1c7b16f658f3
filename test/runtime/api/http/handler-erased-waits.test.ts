/** An erasure terminates its actor first, which a request that waits for `done` must not take for the actor's end. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { createRuntime } from '#test/support/runtime-here.ts'

const door = defineMachine({
  machine: createMachine({
    id: 'door',
    initial: 'locked',
    states: { locked: { on: { UNLOCK: 'closed' } }, closed: { on: { OPEN: 'open' } }, open: {} },
  }),
  version: '1',
})

for (const until of ['done', '["open","done"]'])
  test(`an ask until ${until} fails if its actor is erased`, async t => {
    const { path, remove } = temporaryDirectory()
    const runtime = await createRuntime({ actors: [door], path, authorize: () => true })
    t.after(() => runtime.stop().finally(remove))
    const handle = runtime.actor(door, 'd')
    await handle.start(undefined)

    const url = `http://localhost/actors/door/d/ask?${new URLSearchParams({ until })}`
    const headers = { 'content-type': 'application/json' }
    const asked = runtime.fetch(new Request(url, { method: 'POST', headers, body: '{"type":"UNLOCK"}' }))
    await handle.waitFor('closed')
    await handle.erase()
    const response = await asked
    assert.equal(response.status, 404, await response.text())
  })
