// Type errors that a user might make. This file compiles only if every line marked as an expected error has one. It is never
// run.
import { type ActorHandle, createRuntime, defineMachine, asks, activity, starts, defineWorkflow } from '#runtime/index.ts'
import { order, profile } from './order.ts'
import { type AnyActorLogic, createMachine, type InputFrom, setup } from 'xstate'
const rt = await createRuntime({ actors: [order, profile] }); const o = rt.actor(order, 'x')
// @ts-expect-error
o.send({ type: 'APROVE' })
// @ts-expect-error
o.ask({ type: 'APPROVE', by: 'x' }, { until: s => s.matches('nope') })
// @ts-expect-error
o.waitFor('nope')
// @ts-expect-error
o.start({ orderId: 'x' })
const n: number = await rt.actor(profile, 'c').select('risk'); void n
// @ts-expect-error
rt.actor(profile, 'c').select('nope')
o.on('DECIDED', e => e.risk.toFixed())
// @ts-expect-error
o.on('NOPE', () => {})
const a = asks(profile, 'risk')
// @ts-expect-error
asks(profile, 'nope')
const wrong = activity(async ({ input }: { input: { a: number } }) => input.a)
setup({ actors: { wrong, a } }).createMachine({ context: {}, initial: 'x', states: { x: { 
// @ts-expect-error
invoke: { src: 'wrong', input: { a: 'no' } } }, y: { invoke: { src: 'a', input: { key: 'k', event: { type: 'SCORE', amount: 1 } }, onDone: { actions: ({ event }) => event.output.toFixed() } } } } })
// the engine's own events cannot be sent
// @ts-expect-error
o.send({ type: 'xstate.after.1000.order.shipping' })
const work = defineWorkflow({ type: 'work', version: '1', actors: { wrong }, types: { events: {} as { type: 'GO' } },
  *run({ wrong, receive }, { a }: { a: number }) {
    // @ts-expect-error
    yield* wrong({ a: 'no' })
    // @ts-expect-error
    yield* receive('GONE')
    return yield* wrong({ a })
  } })
// @ts-expect-error
defineWorkflow({ type: 'work', actors: { sleep: wrong }, *run() {} })
const w = rt.actor(work, 'w')
// @ts-expect-error
w.start({ b: 1 })
// @ts-expect-error
w.send({ type: 'GONE' })
w.output().then(a => a.toFixed())
defineWorkflow({ type: 'starter', actors: { work: starts(work) }, *run({ work }) {
  // @ts-expect-error
  yield* work({ input: { a: 1 } })
  // @ts-expect-error
  yield* work({ key: 'k', input: { a: 1 }, cancel: 'maybe' })
  return (yield* work({ key: 'k', input: { a: 1 } })).toFixed()
} })
// only a machine without an input starts without an argument
const bare = defineMachine({ machine: setup({}).createMachine({ id: 'bare' }), version: '1' })
rt.actor(bare, 'b').start()
rt.actor(defineMachine({ machine: createMachine({ id: 'plain' }), version: '1' }), 'p').start()
// @ts-expect-error
o.start()
// a union of handles can be started, and in generic code the argument of `start` is still an input
for (const handle of [rt.actor(bare, 'b'), rt.actor(profile, 'c')]) handle.start({ customer: 'c' })
export const inputOf = <L extends AnyActorLogic>(input: Parameters<ActorHandle<L, unknown>['start']>[0]): InputFrom<L> => input
export const startAny = <L extends AnyActorLogic>(handle: ActorHandle<L, unknown>, input: InputFrom<L>) => handle.start(input)
