/** Which activities are counted together for a key that a function computes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { limitScopes } from '#runtime/features/queues/limit-scopes.ts'
import { type AnyDefinition, activity, defineWorkflow, each } from '#runtime/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

/** Activities that never end, with one slot for each tenant. */
function tenants() {
  const begun: string[] = []
  const limited = (label: string, limitGroup?: string) =>
    activity(({ input }: { input: string }) => new Promise(() => begun.push(`${label} ${input}`)), {
      concurrency: 1,
      limitKey: tenant => tenant,
      limitGroup,
    })
  return { begun, limited }
}

type Limited = ReturnType<ReturnType<typeof tenants>['limited']>

/** Calls the activity for two tenants, directly and through `each`. */
function caller(type: string, send: Limited, more: { version?: string; previous?: AnyDefinition[] } = {}) {
  return defineWorkflow({
    type,
    version: '1',
    ...more,
    actors: { send, sendAll: each(send) },
    *run({ send, sendAll, all }) {
      yield* all([send('a'), sendAll(['a', 'b'])])
    },
  })
}

async function startAll(types: readonly ReturnType<typeof caller>[]) {
  await using rt = await engineFixture(types)
  for (const type of types) await rt.actor(type, 'k').start()
  await rt.advance(0)
}

test("an activity counts once under all its names and in all types, and apart from another type's of that name", async () => {
  const { begun, limited } = tenants()
  const mail = limited('mail')
  await startAll([caller('order', mail), caller('invoice', mail), caller('alert', limited('sms'))])
  assert.deepEqual(begun.sort(), ['mail a', 'mail b', 'sms a', 'sms b'])
})

test('the activities of a group share the limit of each key', async () => {
  const { begun, limited } = tenants()
  await startAll([
    caller('read', limited('crm', 'crm')),
    caller('write', limited('crm', 'crm')),
    caller('post', limited('chat', 'chat')),
  ])
  assert.deepEqual(begun.sort(), ['chat a', 'chat b', 'crm a', 'crm b'])
  assert.throws(() => activity(async () => {}, { concurrency: 1, limitGroup: 'crm' }), /limitKey: 'crm'/)
})

test('an activity in a group must have a limit, also in a queue', () => {
  for (const queue of [undefined, 'crm'])
    assert.throws(() => activity(async () => {}, { queue, limitKey: () => 'acme', limitGroup: 'crm' }), {
      code: 'InvalidDefinition',
      message: /limitGroup.*concurrency or perSecond/,
    })
})

test('an activity counts together with those of its name in other versions of the type', () => {
  const { limited } = tenants()
  const previous = [caller('order', limited('old'))]
  const types = [caller('order', limited('new'), { version: '2', previous }), caller('alert', limited('sms'))]
  const [current, old, other] = limitScopes(new Bindings(types).defined).values()
  assert.deepEqual([current === old, current === other], [true, false])
})

test('a group that a new version names also counts the older versions, unless they name another', () => {
  const { limited } = tenants()
  const previous = [
    caller('order', limited('old'), { version: '2' }),
    caller('order', limited('older', 'chat')),
  ]
  const types = [caller('order', limited('new', 'crm'), { version: '3', previous })]
  const scopes = limitScopes(new Bindings(types).defined).values()
  assert.deepEqual([...scopes], ['group crm', 'group crm', 'group chat'])
})
