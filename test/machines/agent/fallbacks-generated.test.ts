/** Generated chats that favor trouble keep the properties of lives/properties.ts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runs } from '#test/support/effort.ts'
import { generateLife } from './lives/life.ts'
import { playLife } from './lives/play.ts'

test('no life ends a chat, hides a reply from the model, pays twice or shows a private call', async () => {
  for (let seed = 1; seed <= runs(400); seed++) {
    const life = generateLife(seed)
    const { failures } = await playLife(life)
    assert.deepEqual([...failures], [], `seed ${seed}: run.ts --life '${JSON.stringify(life)}'`)
  }
})

test('a chat with four open requests for refused results is answered once the model has served them', async () => {
  const { failures, exemptions } = await playLife({
    setup: { provider: 'azure', mode: 'steer', window: 'wide', approval: false, subAgent: false },
    acts: ['provider:outage', ...Array(4).fill('write:lookup_poison')],
  })
  assert.deepEqual(
    [[...failures], [...exemptions]],
    [[], ['the answers made new calls with refused results']],
  )
})

test('a reply that passing errors have masked is sent again after a filter has forced a restart', async () => {
  const { failures } = await playLife({
    setup: { provider: 'azure', mode: 'none', window: 'wide', approval: false, subAgent: false },
    acts: [
      'provider:long-passing',
      'reply:hello',
      'write:refund',
      'slip:input',
      'write:poison',
      'write:refund',
      'write:refund',
    ],
  })
  assert.deepEqual([...failures], [])
})

test('a turn that is too long for one summary is not cut within a word', async () => {
  const { failures } = await playLife({
    setup: { provider: 'azure', mode: 'none', window: 'narrow+summaries', approval: false, subAgent: false },
    acts: ['provider:no-credit', 'write:huge', 'reply:hello', 'reply:huge'],
  })
  assert.deepEqual([...failures], [])
})
