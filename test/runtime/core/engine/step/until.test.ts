import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { behavior } from '#actors/model/definition.ts'
import { defineMachine, defineStore } from '#machines/index.ts'
import { assertKnownState, matchesUntil, unreachableError } from '#runtime/core/engine/step/until.ts'

const lamp = (
  version: string,
  states: readonly string[],
  previous: ReturnType<typeof defineMachine>[] = [],
) =>
  defineMachine({
    machine: createMachine({
      id: 'lamp',
      initial: states[0]!,
      states: Object.fromEntries(states.map(state => [state, {}])),
    }),
    version,
    previous,
  })
const older = lamp('1', ['off', 'on'])
const current = lamp('2', ['off', 'dimmed'], [older as never])[behavior]

test("`until` may name a state of any version, but fails once the actor's version lacks it", () => {
  for (const until of ['on', 'dimmed', 'done']) assertKnownState('lamp/a', until, current)
  assert.throws(() => assertKnownState('lamp/a', 'dim', current), {
    code: 'InvalidEvent',
    message: "lamp/a: expected 'until' as one of 'dimmed', 'off', 'on', 'done', found 'dim'",
  })
  const after = (version: string, until: string) =>
    unreachableError('lamp/a', until, { status: 'active', value: 'off', version, seq: 1 }, current, 'c')
      ?.message
  assert.equal(after('2', 'dimmed'), undefined)
  assert.equal(after('1', 'on'), undefined)
  assert.match(after('1', 'dimmed') ?? '', /'dimmed' cannot be reached.*version '1', .*'on'.*'c' is applied/)
})

test('the details of `NotFound` show that the actor exists and that the command was applied', () => {
  const last = { status: 'done', value: 'off', version: '2', seq: 1 } as const
  const { code, details } = unreachableError('lamp/a', 'dimmed', last, current, 'c') ?? {}
  assert.equal(code, 'NotFound')
  assert.deepEqual(details, { status: 'done', until: 'dimmed', value: 'off', commandId: 'c' })
})

test('a store has no states, and only its end can be waited for', () => {
  const store = defineStore({ type: 'store', version: '1', store: { context: {}, on: {} } })[behavior]
  assertKnownState('store/a', 'done', store)
  assert.throws(() => assertKnownState('store/a', 'open', store), /'done': it has no states/)
})

test('a list matches any of its names, and is refused if it is empty, too long, or has an unknown name', () => {
  const matches = (until: string, value: string) => matchesUntil('lamp/a', until)({ value, status: 'active' })
  const list = '["on","dimmed"]'
  assert.deepEqual(
    ['off', 'on', 'dimmed'].map(value => matches(list, value)),
    [false, true, true],
  )
  assert.equal(matches('[draft]', '[draft]'), true)
  assert.throws(() => matches('[]', 'on'), /1 to 100 states/)
  assert.throws(() => matches(JSON.stringify(Array(101).fill('on')), 'on'), /1 to 100 states, found 101/)
  assert.throws(() => matches('["on",5]', 'on'), /to list only strings/)
  assert.throws(() => assertKnownState('lamp/a', '["on","dim"]', current), /found 'dim'/)
  const off = { status: 'active', value: 'off', version: '1', seq: 1 } as const
  assert.equal(unreachableError('lamp/a', list, off, current), undefined)
  assert.equal(unreachableError('lamp/a', '["dimmed"]', off, current)?.code, 'NotFound')
})
