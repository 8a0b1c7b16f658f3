import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { limits } from '#actors/limits/limits.ts'
import { defineStore } from '#machines/index.ts'
import { applyCommand } from '#runtime/core/engine/step/apply-command.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'

test('before format 5 an entry has no new field, and a repeated command is still recognized', () => {
  const input = z.object({ name: z.string(), at: z.date().default(() => new Date()) })
  const bindings = new Bindings([defineStore({ type: 'box', input, store: { context: {}, on: {} } })])
  const deps = (now: number) => ({
    position: now,
    now,
    limits,
    bindings,
    format: 4,
    sendsMax: 1,
    sendsBytesMax: 1,
  })
  const start = (name: string) =>
    ({ kind: 'start', commandId: 'c', target: 'box/a', input: { name } }) as const
  const first = applyCommand(undefined, start('a'), deps(1))
  assert.ok(first.kind === 'applied' && !('sentHash' in first.entry.command))
  assert.equal(applyCommand(first.instance, start('a'), deps(2)).kind, 'repeated')
  assert.equal(applyCommand(first.instance, start('b'), deps(2)).kind, 'refused')
})
