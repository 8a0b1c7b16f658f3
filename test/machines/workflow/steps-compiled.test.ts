/** Generators that a compiler has turned into plain functions, as SWC does for its default target. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { transformSync } from '@swc/core'
import { activity, defineWorkflow, type Step } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'

const TARGET = /set the compiler's target to ES2015 or later/

const { code } = transformSync(
  "function* hold({ note, sleep }) { try { yield* sleep('1d') } finally { yield* note('release') } }",
  { swcrc: false, jsc: { target: 'es5' } },
)
const hold: (steps: object) => Step<void> = new Function(`${code}; return hold`)()
const note = activity(async (_: { input: string }) => {})
const options = { type: 'booking', version: '1', actors: { note } }
const logger = { warn() {}, error() {} }

test('a compiled run is refused by its definition', () => {
  assert.throws(() => defineWorkflow({ ...options, run: hold }), {
    code: 'InvalidDefinition',
    message: TARGET,
  })
})

test('one that the definition cannot recognize is refused at the start of the workflow', async () => {
  const booking = defineWorkflow({ ...options, run: steps => hold(steps) })
  await using runtime = await createTestRuntime({ actors: [booking], logger })
  await assert.rejects(runtime.actor(booking, 'b').start(), TARGET)
})

test('a workflow does not go on after it was canceled within a compiled helper', async () => {
  const booking = defineWorkflow({
    ...options,
    *run(steps) {
      yield* hold(steps)
      yield* steps.note('charge')
    },
  })
  await using runtime = await createTestRuntime({ actors: [booking], logger })
  await runtime.actor(booking, 'b').start()
  const canceled = runtime.actor(booking, 'b').cancel('the customer has left')
  await assert.rejects(
    canceled.then(() => runtime.actor(booking, 'b').output()),
    TARGET,
  )
  await runtime.advance('1h')
  assert.deepEqual(runtime.calls('note'), [])
})
