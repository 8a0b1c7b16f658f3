import assert from 'node:assert/strict'
import { test } from 'node:test'
import { and, assign, createMachine, setup } from 'xstate'
import { behavior } from '#actors/model/definition.ts'
import { defineMachine, defineStore, machineLogic, referenceLogic } from '#machines/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { contextAt } from '#test/contracts/logic.contract.ts'

/** Simulate a future XState: a built-in guard and a built-in action that the compiler does not know. */
const strangeGuard = Object.assign(() => true, { check: () => true })
const strangeAction = Object.assign(() => {}, { type: 'xstate.new', resolve: () => [] })

const executorOf = (machine: unknown, given: object = {}) =>
  defineMachine({ machine, type: 't', version: '1', ...given } as never)[behavior].executor

test('a definition reports its executor: compiled, unless it asks for the reference', () => {
  const machine = createMachine({ id: 'm' })
  assert.deepEqual(executorOf(machine), { kind: 'compiled' })
  assert.deepEqual(executorOf(machine, { executor: 'reference' }), {
    kind: 'reference',
    reason: 'the definition asks for it',
  })
  const store = defineStore({
    type: 's',
    version: '1',
    store: { context: {}, on: { inc: (context: object) => context } },
  } as never)
  assert.equal(store[behavior].executor, undefined)
})

const unknown = {
  "state 'm.a' has a guard that the compiler does not support": {
    initial: 'a',
    states: { a: { on: { GO: { guard: strangeGuard, target: 'b' } } }, b: {} },
  },
  "state 'm' has a built-in action that the compiler does not support": { entry: strangeAction },
  "state 'm.#b' has a key that is empty or starts with #": { initial: 'a', states: { a: {}, '#b': {} } },
  "state 'm.h' is a history state that leads to itself": {
    initial: 'h',
    states: { h: { type: 'history' }, a: {} },
  },
  "state 'm.h' is a history state whose default target does not exist": {
    initial: 'a',
    states: { a: {}, h: { type: 'history', target: 'nowhere' } },
  },
  'two states have the same id': { initial: 'a', states: { a: { id: 'x' }, b: { id: 'x' } } },
}

for (const [reason, config] of Object.entries(unknown))
  test(`falls back to the reference executor: ${reason}`, () => {
    const machine = createMachine({ id: 'm', ...config } as never)
    assert.deepEqual(executorOf(machine), { kind: 'reference', reason })
  })

test('named guards and actions of an unknown kind also cause the fallback', () => {
  const machine = setup({ guards: { odd: strangeGuard } }).createMachine({ id: 'm' })
  assert.deepEqual(executorOf(machine), {
    kind: 'reference',
    reason: "guard 'odd' is a built-in of XState that the compiler does not support",
  })
  const acting = setup({ actions: { odd: strangeAction as never } }).createMachine({ id: 'm' })
  assert.deepEqual(executorOf(acting), {
    kind: 'reference',
    reason: "action 'odd' is a built-in of XState that the compiler does not support",
  })
})

test('a machine that falls back runs under the reference executor', () => {
  const machine = createMachine({
    id: 'm',
    context: { n: 0 },
    on: {
      GO: { guard: and([strangeGuard]), actions: assign({ n: 1 }) },
      HI: { guard: strangeGuard as never },
    },
  })
  const logic = machineLogic(machine)
  const { state } = logic.initial(undefined, contextAt(1))
  const next = logic.step(state, { type: 'event', event: { type: 'GO' } }, contextAt(2))
  assert.deepEqual(logic.snapshot(next.state).context, { n: 1 })
})

test("logic is cached per machine, and each executor continues from the other's stored state", () => {
  const machine = createMachine({
    context: { n: 0 },
    on: { GO: { actions: assign({ n: ({ context }) => (context as { n: number }).n + 1 }) } },
  })
  assert.equal(machineLogic(machine), machineLogic(machine))
  assert.equal(referenceLogic(machine), referenceLogic(machine))
  const logics = [machineLogic(machine), referenceLogic(machine)] as const
  let bytes = logics[0].encode(logics[0].initial(undefined, contextAt(1)).state)
  for (let seq = 2; seq < 8; seq++) {
    const logic = logics[seq % 2]!
    const step = logic.step(logic.decode(bytes), { type: 'event', event: { type: 'GO' } }, contextAt(seq))
    bytes = logic.encode(step.state)
  }
  assert.deepEqual(logics[0].snapshot(logics[0].decode(bytes)).context, { n: 6 })
})

for (const executor of ['compiled', 'reference'] as const)
  test(`a machine and its child read their key as self.key (${executor})`, async () => {
    const seen: (string | undefined)[] = []
    const part = createMachine({ entry: ({ self }) => void seen.push(self.key) })
    const machine = createMachine({
      id: 'customer',
      context: ({ self }) => ({ first: self.key, second: '' as string | undefined }),
      entry: [assign({ second: ({ self }) => self.key }), ({ self }) => void seen.push(self.key)],
      invoke: { src: part },
    })
    const customer = defineMachine({ machine, version: '1', ...(executor === 'reference' && { executor }) })
    await using runtime = await createTestRuntime({ actors: [customer] })
    const key = 'ann+shop@example.com/1'
    const { snapshot } = await runtime.actor(customer, key).start(undefined)
    await runtime.advance(0)
    assert.deepEqual([snapshot.context, seen], [{ first: key, second: key }, [key, key]])
  })
