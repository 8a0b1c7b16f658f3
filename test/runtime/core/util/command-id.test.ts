import assert from 'node:assert/strict'
import { test } from 'node:test'
import { originOf } from '#actors/model/command-id.ts'
import { runDeterministically } from '#machines/common/deterministic-window.ts'
import { mintCommandId, mintLocalCommandId } from '#runtime/core/util/command-id.ts'

const UUID_V4 = /^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/
const COUNT = 1_024

for (const [origin, mint] of [
  ['resent', mintCommandId],
  ['local', mintLocalCommandId],
] as const)
  test(`generated ids of the origin '${origin}' are distinct UUIDs`, () => {
    const ids = Array.from({ length: COUNT }, mint)
    assert.equal(new Set(ids).size, COUNT)
    for (const id of ids) {
      assert.match(id, UUID_V4)
      assert.equal(originOf(id), origin)
    }
  })

test('ids that are generated during a step do not derive from its seed', () => {
  const mintInStep = () =>
    runDeterministically({ at: 0, seed: 1 }, () => Array.from({ length: COUNT }, mintCommandId))
  assert.equal(new Set([...mintInStep(), ...mintInStep()]).size, 2 * COUNT)
})
