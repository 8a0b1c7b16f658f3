import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import type { Command, MemberSession, Operation } from '#actors/model/command.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { plainRecord } from '#actors/model/record.ts'
import type { ActorInstance } from '#runtime/core/engine/step/actor-instance.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { replay } from '#runtime/core/engine/step/history/history.ts'
import { workerOf } from '#test/support/engine-worker.ts'

const target = 'worker/w'
const at: MemberSession = { member: 'a', life: '1@today' }

for (const [what, once, format, expected] of [
  ['is repeated with the same number', false, CURRENT_FORMAT, ['ready', 1, undefined]],
  ['is counted in an entry of format 1', false, 1, ['ready', 2, undefined]],
  ['has an unknown outcome with `once`', true, CURRENT_FORMAT, ['parked', 1, undefined]],
] as const)
  test(`a detached attempt that an orderly stop aborted ${what}`, () => {
    // The default of `overallMs` differs in the replay of format 1.
    const bindings = new Bindings([workerOf(() => new Promise(() => {}), { once, overallMs: '1d' })])
    let instance: ActorInstance | undefined
    const apply = (command: Command) => {
      const position = (instance?.record.position ?? 0) + 1
      const deps = { position, now: 0, limits, bindings, format, sendsMax: 10, sendsBytesMax: 1_000 }
      const application = applyCommand(instance, command, deps)
      if (application.kind !== 'applied') throw new Error(`expected a step, found ${application.kind}`)
      const again = replay(instance, application.entry as JournalEntry, bindings, limits)
      assert.deepEqual(again.kind === 'applied' && again.instance.record, application.instance.record)
      instance = application.instance
      return plainRecord(instance.record)
    }
    const order = (order: Operation) =>
      apply({ kind: 'operator', commandId: order.type, sender: target, target, order })
    const { invocations, incarnation } = apply({ kind: 'start', commandId: 's', target, input: {} })
    const { id, epoch } = invocations[0]!
    const token = { actor: target, incarnation, id, epoch, task: 0, attempt: 1 }
    if (once) order({ type: 'attempt', token })
    order({ type: 'away', at, running: [token] })
    const { state, attempt, away } = order({ type: 'gone', at, isInOrder: true }).invocations[0]!.tasks[0]!
    assert.deepEqual([state, attempt, away], expected)
  })
