/** The timer of `idleMs` after the upgrade of an idle conversation. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { modelAt, says, startModelServer } from '#examples/agents/model-server.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const HOUR = 3_600_000
/** The upgrade is one hour after the answer. `endsAfter` counts hours from the upgrade. */
const CASES = [
  { name: 'a new idleMs counts from the upgrade', to: 2 * HOUR, endsAfter: 2 },
  { name: 'an unchanged idleMs keeps its timer', from: 2 * HOUR, to: 2 * HOUR, endsAfter: 1 },
  {
    name: 'a changed idleMs is named',
    from: 2 * HOUR,
    to: 9 * HOUR,
    endsAfter: 1,
    note: /keeps the timer of its old 'idleMs'/,
  },
  {
    name: 'a removed idleMs is named',
    from: 2 * HOUR,
    endsAfter: 1,
    note: /keeps the timer of its old 'idleMs'/,
  },
]

for (const { name, from, to, endsAfter, note } of CASES)
  test(name, async () => {
    await using server = await startModelServer([says('Hello.')])
    const shared = { type: 'chat', model: modelAt(server.url) }
    const old = defineAgent({ ...shared, version: '1', ...(from && { idleMs: from }) })
    const next = defineAgent({ ...shared, version: '2', previous: [old], ...(to && { idleMs: to }) })
    await using runtime = await createTestRuntime({
      actors: [old],
      logger: { warn() {}, error() {} },
      activityWaitMs: '1m',
    })
    const parts = [{ type: 'text' as const, text: 'Hello.' }]
    await runtime.actor(old, 'ann').send({ type: 'MESSAGE', message: { id: 'm-1', role: 'user', parts } })
    await runtime.advance(HOUR)
    await runtime.deploy({ actors: [next] })
    const chat = runtime.actor(next, 'ann')
    const { notes = [] } = await chat.upgrade({ timeoutMs: 0 })
    assert.match(notes.map(({ message }) => message).join(), note ?? /^$/)
    await runtime.advance(endsAfter * HOUR - 1)
    assert.equal((await chat.getSnapshot())?.status, 'active')
    await runtime.advance(1)
    assert.equal((await chat.getSnapshot())?.status, 'done')
  })
