import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine, fromPromise, setup } from 'xstate'
import { behavior } from '#actors/model/definition.ts'
import { fingerprint } from '#machines/define/define-actor.ts'
import { type AnyDefinition, activity, asks, defineMachine, defineStore, each } from '#machines/index.ts'
import { activityStructure } from '#machines/invoke/source-structure.ts'

const nothing = () => Promise.resolve()
const counter = defineStore({ type: 'counter', version: '1', store: { context: { n: 0 }, on: {} } })
const allOptions = {
  retry: { attempts: 3, initialMs: 5, factor: 3, maxMs: 50, nonRetryable: ['Declined'] },
  attemptMs: 1_000,
  overallMs: 5_000,
  heartbeatMs: 100,
  queue: 'mail',
}
const child = createMachine({
  id: 'child',
  initial: 'a',
  states: { a: { after: { 5: 'b' } }, b: {} },
})

/** Sources, keyed by the fingerprint that the first release gave a machine that invokes them. Journals store these. */
const released = {
  e38a041f82413d2efc8209c5afaea45a: activity(nothing),
  f790e2a483bd20325752039de0e36616: activity(nothing, allOptions),
  d3b543d026fbb5d92e9bd6bf5b391c76: activity(nothing, { once: true }),
  '4a7573aa85aa02f397477b5c411964a3': activity(nothing, { retry: { initialMs: 90_000 } }),
  ff1cae60b67b0e163473288d7c9b4060: asks('other', 'state'),
  b58ff6442c1ba5267283d34935d07e6b: asks('other', 'state', { timeoutMs: 500 }),
  bb5ec7489b7c79c50aaefab21d31f65f: each(activity(nothing)),
  '287a34c7731d4d39370a46be6857e3c3': each(activity(nothing, { attemptMs: 7 }), { concurrency: 3 }),
  '6d772d3d3ddb3c3aa7a84a0b141fff1f': each(asks('other', 'state')),
  ec5e9e4066a2579a1d8986991f21b6dc: counter.machine,
  '70ee938dfab142f9dc428fcea0b11528': child,
}

function invoking(child: (typeof released)[keyof typeof released]): AnyDefinition {
  const machine = setup({ actors: { child } }).createMachine({ id: 'm', invoke: { src: 'child' } })
  return defineMachine({ machine })
}

test('a machine has the fingerprint that the first release gave it, whatever the defaults are now', () => {
  const now = Object.values(released).map(child => invoking(child)[behavior].fingerprint)
  assert.deepEqual(now, Object.keys(released))
  const plain = invoking(each(fromPromise(nothing)) as never)
  assert.equal(plain[behavior].fingerprint, 'bb5ec7489b7c79c50aaefab21d31f65f')
  // This hash includes the source text of functions, none of which is user code here.
  assert.equal(invoking(activity(nothing))[behavior].sources, '1a79d32b1034c54db0b809c33cfb0f27')
})

test('an option added after the first release changes the fingerprint only when it is set', () => {
  const structure = (options: object) => fingerprint(activityStructure(options))
  assert.equal(structure({ newer: undefined, retry: { newest: undefined } }), structure({}))
  assert.notEqual(structure({ newer: 1 }), structure({}))
  assert.notEqual(structure({ retry: { newest: 1 } }), structure({}))
})
