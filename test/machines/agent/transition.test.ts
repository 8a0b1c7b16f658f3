/** The steps of a conversation that differ between format 11 and format 12. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tool } from 'ai'
import { z } from 'zod'
import { behavior } from '#actors/model/definition.ts'
import type { Stimulus } from '#actors/model/logic.ts'
import { defineAgent } from '#machines/agent/index.ts'
import { noUsage } from '#machines/agent/state.ts'

const refund = tool({ inputSchema: z.object({}), execute: () => 'paid' })
const { logic } = defineAgent({ type: 'clerk', version: '1', model: 'unused', tools: { refund } })[behavior]

const message = (fields: object = {}): Stimulus => ({
  type: 'event',
  event: { type: 'MESSAGE', message: 'Hello', ...fields },
})
const MODEL_ASKS_FOR_REFUND: Stimulus = {
  type: 'done',
  id: 'model',
  output: {
    usage: noUsage(),
    step: {
      parts: [{ type: 'tool-refund', toolCallId: 'call', state: 'input-available', input: {} }],
      calls: [{ toolCallId: 'call', toolName: 'refund', runner: 'execute', state: 'ready' }],
      updates: [],
      tokens: [1, 1],
    },
  },
}

/** Applies the stimuli to a new conversation, and returns the ids of the activities that they start. */
function started(format: number, stimuli: readonly Stimulus[]): string[] {
  const formats = { format, adoptsChange: () => true }
  const at = (seq: number) => ({ self: 'clerk/c', parent: undefined, seq, at: seq, seed: 1, formats })
  let { state } = logic.initial(undefined, at(1))
  return stimuli.flatMap((stimulus, index) => {
    const step = logic.step(state, stimulus, at(index + 2))
    state = step.state
    return step.effects.flatMap(effect => (effect.type === 'invoke' ? effect.id : []))
  })
}

test('an entry from before format 12 is replayed without its fields mode and checkedSeq', () => {
  const steered = [message(), message({ mode: 'steer' }), MODEL_ASKS_FOR_REFUND]
  assert.deepEqual(
    [started(11, steered), started(12, steered)],
    [
      ['model', 'call'],
      ['model', 'model'],
    ],
  )
  for (const fields of [{ mode: 'append' }, { checkedSeq: 7 }])
    assert.deepEqual([started(11, [message(fields)]), started(12, [message(fields)])], [['model'], []])
  assert.deepEqual(started(11, [message({ mode: 'dark' })]), ['model'])
})

test('no tool starts while an edit is pending, until the edit turns out to replace nothing', () => {
  const pending = [message(), message({ replaces: 'lost' }), MODEL_ASKS_FOR_REFUND]
  assert.deepEqual(started(11, pending), ['model', 'rewind', 'call'])
  assert.deepEqual(started(12, pending), ['model', 'rewind'])
  assert.deepEqual(started(12, [...pending, { type: 'done', id: 'rewind', output: null }]), [
    'model',
    'rewind',
    'call',
  ])
})
