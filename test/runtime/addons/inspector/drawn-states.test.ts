import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine, type StateValue } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import { messagesOf } from '#runtime/addons/inspector/messages.ts'
import type { Message } from '#runtime/addons/inspector/protocol.ts'
import { Redactor } from '#runtime/addons/inspector/redactor.ts'
import { inspectionOf } from '#runtime/hosts/inspector-options.ts'
import { activity, defineWorkflow, step } from '#runtime/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

test('each state of a workflow that the inspector is sent exists in its chart', async () => {
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    types: { events: {} as { type: 'SHIPPED' } },
    actors: { pack: activity(async () => {}) },
    *run({ pack, all, receive }) {
      yield* all([step('charge', () => {}), step('toString', () => {})])
      yield* pack(undefined)
      yield* all([step('mail', () => {}), receive('SHIPPED')])
    },
  })
  const redactor = new Redactor(inspectionOf({ actors: ['order/o'] }, ['order'], limits), { warn() {} })
  const messages: Message[] = []
  await using rt = await engineFixture([order])
  rt.engine.shard.host.followers.onEveryStep(({ entry, instance }) => {
    messages.push(...messagesOf({ before: undefined, entry, instance, past: false }, redactor))
  })
  await rt.actor(order, 'o').start()
  await rt.advance(0)
  await rt.actor(order, 'o').cancel('withdrawn')
  const own = messages.filter(({ sessionId }) => sessionId === 'order/o')
  const chart = createMachine(JSON.parse(Object(own[0]).definition))
  const values = new Set(
    own.flatMap(message => ('snapshot' in message ? [message.snapshot.value as StateValue] : [])),
  )
  assert.deepEqual([...values], ['step', 'pack', { step: {}, receive: {} }, 'receive', 'stopped'])
  for (const value of values) chart.resolveState({ value, context: {} })
})
