import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import type { Command, ResultCommand } from '#actors/model/command.ts'
import { plainRecord } from '#actors/model/record.ts'
import type { Journal } from '#actors/ports/journal.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { LostAttempts } from '#runtime/core/engine/recovery/lost-attempts.ts'
import type { ActorInstance } from '#runtime/core/engine/step/actor-instance.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { workerOf } from '#test/support/engine-worker.ts'

const bindings = new Bindings([workerOf(() => new Promise(() => {}))])
const target = 'worker/w'

function born(): ActorInstance {
  const start: Command = { kind: 'start', commandId: 's', target, input: {} }
  const deps = { position: 1, now: 0, limits, bindings, format: 1, sendsMax: 10, sendsBytesMax: 1_000_000 }
  const application = applyCommand(undefined, start, deps)
  if (application.kind !== 'applied') throw new Error(`expected a birth, found ${application.kind}`)
  return application.instance
}

function resultOf({ record }: ActorInstance, attempt: number): Command {
  const [{ id, epoch } = { id: '', epoch: 0 }] = record.invocations
  const token = { actor: target, incarnation: record.incarnation, id, epoch, task: 0, attempt }
  const outcome = { status: 'done', output: 1 } as const
  return { kind: 'result', commandId: `r.${attempt}`, sender: target, target, token, outcome }
}

function lossesOf(
  instance: ActorInstance,
  pending: readonly Command[],
  {
    earlier = [],
    wasStoppedCleanly = false,
  }: { earlier?: readonly string[]; wasStoppedCleanly?: boolean } = {},
): LostAttempts {
  const losses = () => earlier.map(to => ({ until: instance.record.position, to }))
  const journal = { position: 1, losses, pending: () => pending } as unknown as Journal
  return new LostAttempts({ journal, limits, wasStoppedCleanly })
}

suite('lost attempts', () => {
  test('are counted before any command, including earlier marks that cover the actor', () => {
    const instance = born()
    const poke: Command = { kind: 'message', commandId: 'p', target, event: { type: 'POKE' } }
    const order = lossesOf(instance, [], { earlier: ['worker/a', 'worker/z'] }).before(poke, instance)
    assert.deepEqual(order?.order, { type: 'recover', until: 1, earlier: [1] })
    assert.deepEqual(lossesOf(instance, []).before(poke, instance)?.order, { type: 'recover', until: 1 })
  })

  test('exclude an attempt whose result is pending; the others are counted after that result', () => {
    const instance = born()
    const left = resultOf(instance, 1)
    const lostAttempts = lossesOf(instance, [left])
    assert.equal(lostAttempts.before(left, instance), undefined)
    assert.deepEqual([lostAttempts.takePassed(target), lostAttempts.takePassed(target)], [true, false])
    assert.ok(
      lossesOf(instance, []).before(left, instance),
      'of this process, or nobody: the attempt is lost',
    )
    assert.ok(
      lossesOf(instance, [resultOf(instance, 2)]).before(resultOf(instance, 2), instance),
      'of another attempt',
    )
  })

  test('do not restart an attempt whose result is pending', () => {
    const instance = born()
    const begins = (left: readonly Command[]) => {
      const lostAttempts = lossesOf(instance, left)
      lostAttempts.reach('worker/x')
      lostAttempts.offer(1)
      lostAttempts.committed()
      lostAttempts.begin('worker/x')
      return itemsOf(lostAttempts.counted(instance).record.invocations).map(({ tasks: [task] }) => [
        task?.attempt,
        task?.state,
      ])
    }
    const [result] = [resultOf(instance, 1)]
    assert.deepEqual(begins([result]), [[1, 'parked']], 'it has ended, and its outcome is to be heard first')
    const another = { incarnation: 7, epoch: 7, task: 1, attempt: 2 }
    for (const [name, value] of Object.entries(another)) {
      const token = { ...(result as ResultCommand).token, [name]: value }
      assert.deepEqual(begins([{ ...result, token } as Command]), [[2, 'ready']], `of another ${name}`)
    }
    assert.deepEqual(
      begins([{ ...result, target: 'worker/v' } as Command]),
      [[2, 'ready']],
      'of another actor',
    )
    const poke: Command = { kind: 'message', commandId: 'p', target, event: { type: 'POKE' } }
    assert.deepEqual(begins([poke]), [[2, 'ready']], 'no outcome')
  })

  test('restart with the next attempt number, only up to the address that is durable', () => {
    const instance = born()
    const lostAttempts = lossesOf(instance, [])
    const attempts = () =>
      plainRecord(lostAttempts.counted(instance).record).invocations.map(one => one.tasks[0]?.attempt)
    assert.deepEqual(attempts(), [])
    lostAttempts.reach('worker/x')
    assert.deepEqual(lostAttempts.offer(1), { losses: [{ until: 1, to: 'worker/x' }] })
    assert.deepEqual(lostAttempts.offer(1), {}, 'it is on its way')
    lostAttempts.rolledBack()
    assert.equal(lostAttempts.reached, undefined)
    assert.deepEqual(lostAttempts.offer(1), { losses: [{ until: 1, to: 'worker/x' }] })
    lostAttempts.committed()
    assert.equal(lostAttempts.reached, 'worker/x')
    lostAttempts.begin('worker/x')
    assert.deepEqual(attempts(), [2])
  })

  test('do not arise from an orderly stop, but marks from before it still count', () => {
    const instance = born()
    const poke: Command = { kind: 'message', commandId: 'p', target, event: { type: 'POKE' } }
    assert.equal(lossesOf(instance, [], { wasStoppedCleanly: true }).before(poke, instance), undefined)
    const left = lossesOf(instance, [], { wasStoppedCleanly: true, earlier: ['worker/z', 'worker/a'] })
    assert.deepEqual([left.isOver, left.isMarking], [false, false])
    assert.deepEqual(left.before(poke, instance)?.order, { type: 'recover', until: 1 })
    assert.deepEqual(left.counted(instance).record.invocations, [], 'it counts before it begins')
  })

  test('are marked for all actors when the process stops before its scan has finished', () => {
    const instance = born()
    const lostAttempts = lossesOf(instance, [])
    lostAttempts.markAll()
    const kept = lostAttempts.offer(1).losses ?? []
    assert.deepEqual(
      kept.map(({ until, to }) => [until, to > 'z~'.repeat(100)]),
      [[1, true]],
    )
  })
})
