/** The sentence about a suspension blames a bug only if its error shows one. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { missingVersion } from '#runtime/core/engine/step/code-changes/outdated-actors.ts'
import { sentenceOf } from '#runtime/core/views/wait-sentence.ts'

for (const [name, sentence] of [
  ['TypeError', 'is suspended by a bug (TypeError) until then'],
  ['RecordFull', 'is suspended by its full record until then'],
  [missingVersion('order', '1').name, 'is suspended until then'],
] as const)
  test(`a suspension with ${name}`, () => {
    assert.equal(
      sentenceOf({ kind: 'suspended', actor: 'order/o-1', path: [], names: [name, 'then'] }),
      sentence,
    )
  })
