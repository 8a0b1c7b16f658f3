/** The inspector messages that each kind of journal entry produces. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { sendTo, setup } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { messagesOf } from '#runtime/addons/inspector/messages.ts'
import { Redactor } from '#runtime/addons/inspector/redactor.ts'
import { inspectionOf } from '#runtime/hosts/inspector-options.ts'
import { activity, defineMachine, ref } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { lineOf } from './orders.ts'

const inspection = inspectionOf({ actors: ['job/j'] }, ['job'], limits)
const redactor = new Redactor(inspection, { warn: () => {} })

/** A runtime that records the inspector messages of every step as text. */
function recordingRuntime() {
  let failures = 2
  const job = defineMachine({
    machine: setup({
      types: { events: {} as { type: 'GO' | 'WAIT' | 'CALL' | 'BOOM' } },
      actors: {
        deed: activity(async () => {
          if (failures-- > 0) throw new Error('not yet')
          return 7
        }),
        kid: setup({}).createMachine({ id: 'kid', initial: 'a', states: { a: {} } }),
      },
      guards: {
        explodes: () => {
          throw new Error('boom')
        },
      },
    }).createMachine({
      id: 'job',
      initial: 'idle',
      states: {
        idle: {
          on: {
            GO: 'working',
            WAIT: 'waiting',
            CALL: { actions: sendTo(ref('job', 'other'), { type: 'WAIT' }) },
            BOOM: { guard: 'explodes', target: 'working' },
          },
        },
        working: { invoke: { id: 'deed', src: 'deed', onDone: 'parent' } },
        waiting: { after: { 500: 'idle' } },
        parent: { invoke: { id: 'kid', src: 'kid' } },
      },
    }),
    version: '1',
    create: () => undefined,
  })
  const runtime = new VirtualTimeRuntime({ actors: [job] })
  const lines: string[] = []
  const before = new Map<string, Parameters<typeof messagesOf>[0]['instance']>()
  runtime.engine.shard.host.followers.onEveryStep(({ entry, instance }) => {
    for (const message of messagesOf(
      { before: before.get(entry.address), entry, instance, past: false },
      redactor,
    )) {
      const source = message.type === '@xstate.event' && message.sourceId ? ` from ${message.sourceId}` : ''
      const { outcome = 'applied' } = message.perdure
      lines.push(
        `${lineOf(JSON.parse(redactor.text(message)))}${source}${outcome === 'applied' ? '' : ` (${outcome})`}`,
      )
    }
    before.set(entry.address, instance)
  })
  return { runtime, lines, job: runtime.actor(job, 'j') }
}

suite('the inspector messages of an entry', () => {
  test('retries show on the activity; the machine receives only the final result', async () => {
    const { runtime, lines, job } = recordingRuntime()
    await using _ = runtime
    await job.send({ type: 'GO' })
    await runtime.advance(60_000)
    assert.deepEqual(lines, [
      'job/j is there',
      'job/j hears xstate.init',
      'job/j is "idle"',
      'job/j hears GO',
      'job/j is "working"',
      'job/j@deed.1 is there',
      // One message for each of the two failures and the two retries.
      'job/j@deed.1 is "active"',
      'job/j@deed.1 is "active"',
      'job/j@deed.1 is "active"',
      'job/j@deed.1 is "active"',
      'job/j@deed.1 is "done"',
      'job/j hears xstate.done.actor.deed from job/j@deed.1',
      'job/j is "parent"',
      'job/j/kid is there',
      'job/j/kid hears xstate.init from job/j',
      'job/j/kid is "a"',
    ])
  })

  test('a timer is shown as its event, sent by the actor itself', async () => {
    const { runtime, lines, job } = recordingRuntime()
    await using _ = runtime
    await job.send({ type: 'WAIT' })
    await runtime.advance(500)
    assert.deepEqual(lines.slice(-2), [
      'job/j hears xstate.after.500.job.waiting from job/j',
      'job/j is "idle"',
    ])
  })

  test('a message says which actor sent it', async () => {
    const { runtime, lines, job } = recordingRuntime()
    await using _ = runtime
    await job.send({ type: 'CALL' })
    assert.ok(lines.includes('job/other hears WAIT from job/j'), lines.join('\n'))
  })

  test('unhandled and failed events are marked with their outcome', async () => {
    const { runtime, lines, job } = recordingRuntime()
    await using _ = runtime
    await job.send({ type: 'WAIT' })
    await job.send({ type: 'GO' })
    assert.deepEqual(lines.slice(-2), ['job/j hears GO (unhandled)', 'job/j is "waiting" (unhandled)'])
    await runtime.advance(500)
    await assert.rejects(job.send({ type: 'BOOM' }), { code: 'StepFailed' })
    assert.deepEqual(lines.slice(-2), ['job/j hears BOOM (failed)', 'job/j is "idle" (failed)'])
  })

  test('a delayed send and a termination are shown as events', async () => {
    const { runtime, lines, job } = recordingRuntime()
    await using _ = runtime
    await job.send({ type: 'WAIT' }, { delayMs: 10_000 })
    assert.equal(lines.at(-2), 'job/j hears $delayed')
    await job.terminate('enough')
    assert.equal(lines.at(-2), 'job/j hears $terminate')
  })
})
