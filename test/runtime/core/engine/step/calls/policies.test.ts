/** The policies with which an entry of edition 1 replays. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { behavior } from '#actors/model/definition.ts'
import { itemsOf } from '#actors/util/shared-list.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { replay } from '#runtime/core/engine/step/history/history.ts'
import { activity, defineWorkflow } from '#runtime/index.ts'

const WEEK_MS = 7 * 24 * 3_600_000
const order = defineWorkflow({
  type: 'order',
  version: '1',
  actors: { charge: activity(async () => {}) },
  run: ({ charge }) => charge(),
})

for (const [what, originalPolicies, expected] of [
  ['whose version was never edited', undefined, WEEK_MS],
  ['that was added to its version', {}, WEEK_MS],
  ['whose policy has changed', { charge: { overallMs: 5_000 } }, 5_000],
] as const)
  test(`an entry of edition 1 without policies gives the deadline of its time to an activity ${what}`, () => {
    const bindings = new Bindings([order])
    bindings.setState(order[behavior], { generation: undefined, originalPolicies, builds: [] })
    const address = 'order/o'
    const command = {
      kind: 'start',
      commandId: 'c',
      target: address,
      input: undefined,
      version: '1',
    } as const
    const entry = { address, seq: 1, position: 1, at: 0, command, outcome: 'applied', format: 4 } as const
    const replayed = replay(undefined, entry, bindings, limits)
    assert.ok(replayed.kind === 'applied')
    assert.equal(itemsOf(replayed.instance.record.invocations)[0]?.deadlineAt, expected)
  })
