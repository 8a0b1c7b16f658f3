/** Steps and rows of released formats see and store errors and subclasses as their releases did. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import { type ActorInstance, revive } from '#runtime/core/engine/step/actor-instance.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { activity, defineClass, defineWorkflow } from '#runtime/index.ts'

class Price {}
class TaxedPrice extends Price {}
for (const Class of [Price, TaxedPrice])
  defineClass(Class.name, { is: value => value instanceof Class, encode: () => 0, decode: () => new Class() })

class Refused extends Error {
  readonly status = 409
}

const order = defineWorkflow({
  type: 'order',
  version: '1',
  types: { events: {} as { type: 'END' } },
  actors: { charge: activity(async (_: { input: Price }) => {}) },
  *run({ charge, receive }) {
    try {
      yield* charge(new TaxedPrice())
    } catch (error) {
      const { status } = error as Refused
      yield* receive('END')
      throw new Refused(`status ${status}`)
    }
  },
})

/** The class of the activity's input and the final error. The last step replays the rows of the others. */
function run(format: number, lastFormat: number) {
  const deps = { now: 0, limits, bindings: new Bindings([order]), sendsMax: 10, sendsBytesMax: 1_000 }
  const apply = (before: ActorInstance | undefined, position: number, format: number, body: object) => {
    const command = { commandId: `${position}`, target: 'order/o', ...body } as Command
    const application = applyCommand(before, command, { ...deps, position, format })
    assert.equal(application.kind, 'applied')
    return application.instance
  }
  const started = apply(undefined, 1, format, { kind: 'start', version: '1' })
  const { id, epoch, tasks } = [...started.record.invocations][0]!
  const token = { actor: 'order/o', incarnation: started.record.incarnation, id, epoch, task: 0, attempt: 1 }
  const outcome = { status: 'error', error: { name: 'Error', message: 'no', status: 402 }, retry: false }
  const { record, binding } = apply(started, 2, format, { kind: 'result', token, outcome })
  const { state } = apply(revive(record, binding), 3, lastFormat, { kind: 'message', event: { type: 'END' } })
  return [([...tasks][0]!.input as Price).constructor, binding.logic.snapshot(state).error]
}

test('each step and each row keeps the rules of its format', () => {
  assert.deepEqual(run(5, 5), [Price, { name: 'Error', message: 'status undefined' }])
  assert.deepEqual(run(5, 6), [Price, { name: 'Refused', message: 'status undefined', status: 409 }])
  assert.deepEqual(run(6, 6), [TaxedPrice, { name: 'Refused', message: 'status 402', status: 409 }])
})
