/** A step uses a newer format only if it may write it, and a replay makes the same decision. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { type Behavior, behavior, type Definition } from '#actors/model/definition.ts'
import { CURRENT_FORMAT, FORMAT_OF, stepFormat } from '#actors/model/formats.ts'
import { PAST_FORMAT_OF } from '#actors/model/past-formats.ts'
import type { ActorInstance } from '#runtime/core/engine/step/actor-instance.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { replay } from '#runtime/core/engine/step/history/history.ts'
import type { Applied, StepResult } from '#runtime/core/engine/step/step-result.ts'
import { defineMachine } from '#runtime/index.ts'
import { counterMachine } from '#test/support/engine-counter.ts'

const target = 'counter/a'

/** A counter that also emits the format of its step. */
function announcing(): Bindings {
  const counter = defineMachine({ machine: counterMachine, version: '1' })
  const { logic, ...rest } = counter[behavior]
  const step: typeof logic.step = (state, stimulus, context) => {
    const newest = stepFormat(context)
    const stepped = logic.step(state, stimulus, context)
    return {
      ...stepped,
      effects: [...stepped.effects, { type: 'publish', event: { type: 'NEWEST', newest } }],
    }
  }
  const changed: Behavior = { ...rest, logic: { ...bound(logic), step } }
  return new Bindings([{ ...counter, [behavior]: changed } as Definition])
}

/** A copy of the logic with bound methods as own properties, so that they survive a spread. */
function bound<Logic extends object>(logic: Logic): Logic {
  const copy: Record<string, unknown> = {}
  for (let from: object = logic; from !== Object.prototype; from = Object.getPrototypeOf(from))
    for (const name of Object.getOwnPropertyNames(from)) {
      const value = (logic as Record<string, unknown>)[name]
      if (name !== 'constructor') copy[name] ??= typeof value === 'function' ? value.bind(logic) : value
    }
  return copy as Logic
}

const bindings = announcing()

function step(before: ActorInstance | undefined, command: Command, format: number): Applied {
  const position = (before?.record.position ?? 0) + 1
  const deps = {
    position,
    now: 5,
    limits,
    bindings,
    format,
    sendsMax: 10,
    sendsBytesMax: 1_000,
    digest: true,
  }
  return appliedOf(applyCommand(before, command, deps))
}

function appliedOf(application: StepResult): Applied {
  assert.equal(application.kind, 'applied')
  return application as Applied
}

const born = step(undefined, { kind: 'start', commandId: 's', target, input: { from: 0 } }, 3).instance
const message = (type: string): Command => ({
  kind: 'message',
  commandId: type,
  target,
  at: 5,
  event: { type, n: 1, text: '', why: 'so' },
})

function assertReplays({ entry, published, instance }: Applied): void {
  const again = appliedOf(replay(born, entry as JournalEntry, bindings, limits))
  assert.deepEqual(again.published, published)
  assert.deepEqual(again.entry, entry)
  assert.deepEqual(again.instance.record, instance.record)
}

for (const [format, expected] of [
  [1, undefined],
  [2, 2],
  [3, 3],
] as const)
  test(`the entry of a step that runs with format ${format} stores that format`, () => {
    const applied = step(born, message('ADD'), format)
    assert.equal(applied.published.at(-1)?.event.newest, format)
    assert.equal(applied.entry.format, expected)
    assertReplays(applied)
    const failed = step(born, message('BREAK'), format)
    assert.equal(failed.entry.outcome, 'failed')
    assertReplays(failed)
  })

test('no gate needs a format that this release cannot write', () => {
  const gates: Record<string, number> = { ...PAST_FORMAT_OF, ...FORMAT_OF }
  assert.deepEqual(
    Object.keys(gates).filter(name => gates[name]! > CURRENT_FORMAT),
    [],
  )
})
