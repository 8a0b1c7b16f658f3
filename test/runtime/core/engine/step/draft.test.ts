/** What a draft takes over from the record before it, and its limit on all that one step sends and emits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { recordFields } from '#journal/segment/fields.ts'
import { Draft } from '#runtime/core/engine/step/draft.ts'
import { assertReplays, engineFixture } from '#test/support/engine-fixture.ts'
import { talker } from '#test/support/talker.ts'

test('a draft begins with every field that a record can have', () => {
  const record = { ...Object.fromEntries(recordFields.map(name => [name, true])), seq: 1 }
  const before = { record, binding: { generation: true } }
  const draft = new Draft(before as never, {} as never, { position: 7 } as never, 9)
  assert.deepEqual(draft.record, { ...record, seq: 2, position: 7, at: 9 })
})

test('a step that sends or emits more than stepSendsBytesMax fails and has no effect', async () => {
  const fixture = await engineFixture([talker], { stepSendsBytesMax: 100_000 })
  const one = fixture.actor(talker, 'one')
  await one.start(undefined)
  for (const type of ['SEND', 'EMIT'] as const)
    await assert.rejects(one.ask({ type, times: 3, bytes: 40_000 }), {
      code: 'StepFailed',
      message:
        /all that one step sends and emits: expected at most 100000 bytes, found 12\d{4}|at most 100000/,
    })
  assert.equal((await one.ask({ type: 'SEND', times: 2, bytes: 40_000 })).snapshot.context.said, 1)
  await fixture.actor(talker, 't-0').waitFor(({ context }) => context.heard === 1)
  assertReplays(fixture)
  await fixture.stop()
})
