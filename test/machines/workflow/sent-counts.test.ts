import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AnyEventObject } from 'xstate'
import { verifyWaiting } from '#runtime/core/engine/verify/verify.ts'
import { defineWorkflow, ref, type Step, sleep, type WorkflowSteps } from '#runtime/index.ts'
import { SteppedWorkflow } from '#test/support/stepped-workflow.ts'
import { withWallets } from '#test/support/wallets.ts'

test('a run that an earlier format has stored goes on after a moved sendTo or emit, with a warning', async t => {
  let format = 12
  let isEdited = false
  const rental = defineWorkflow({
    type: 'rental',
    types: { events: {} as AnyEventObject, emitted: {} as AnyEventObject },
    *run({ sendTo, emit, receive }) {
      for (const type of ['OUT', 'BACK']) {
        yield* receive(type)
        if (isEdited === (type === 'BACK')) sendTo(ref('wallet', 'ann'), { type: 'CREDIT', cents: 1 })
        else emit({ type: 'EARNED' })
      }
      return 'over'
    },
  })
  const { rt, logged, outputOf } = withWallets(t, [rental], {}, () => format)
  const missed = () => {
    const { shard, bindings, service } = rt.engine
    return (verifyWaiting(shard.journal, bindings, service.limits).missed ?? []).map(
      ({ actor, what }) => `${actor} ${what}`,
    )
  }
  const [early, out] = [rt.actor(rental, 'early'), rt.actor(rental, 'out')]
  for (const actor of [early, out]) await actor.start()
  await rt.crash()
  await out.send({ type: 'OUT' })
  // A long mailbox is stored in another form.
  for (let n = 0; n < 100; n++) await out.send({ type: 'NOTE' })
  assert.deepEqual([missed(), logged.length], [[], 0])
  isEdited = true
  format = 13
  await rt.crash()
  assert.match(
    missed().join('\n'),
    /^rental\/out .*'sendTo CREDIT'.*twice.*\nrental\/out .*'emit EARNED'.*never sent.*$/,
  )
  await early.send({ type: 'OUT' })
  await out.send({ type: 'BACK' })
  // The deploy pass logs both warnings too, and adds how to find the actors.
  const ofRun = logged.filter(line => line.startsWith('the run has') && !line.endsWith('names the actors'))
  assert.equal(ofRun.length, 2)
  assert.equal(await outputOf(rental, 'out'), 'over')
})

type Tools = WorkflowSteps<Record<never, never>, undefined, AnyEventObject, object, AnyEventObject>
/** The code before and after the run's first wait. */
type Parts = readonly [first: (tools: Tools) => void, second: (tools: Tools) => void]

function saleWith([first, second]: Parts, changedInput: 'stop' | 'warn' = 'stop') {
  return defineWorkflow({
    type: 'sale',
    changedInput,
    version: '1',
    types: { events: {} as AnyEventObject, emitted: {} as AnyEventObject },
    *run(tools): Step<void> {
      first(tools as never)
      yield* tools.receive('GO')
      second(tools as never)
      yield* sleep('1d')
    },
  })
}

const pay = (seller: string, cents: number) => (tools: Tools) =>
  tools.sendTo(ref('wallet', seller), { type: 'CREDIT', cents })
const emit =
  (...types: string[]) =>
  (tools: Tools) => {
    for (const type of types) tools.emit({ type })
  }

test('a replay refuses a message that was changed, moved, added or removed', () => {
  const run = new SteppedWorkflow(saleWith([pay('ann', 900), emit('SOLD', 'PAID')]))
  run.send('GO')
  const edits: readonly (readonly [Parts, RegExp])[] = [
    [[pay('ann', 800), emit('SOLD', 'PAID')], /another event or receiver/],
    [[pay('bob', 900), emit('SOLD', 'PAID')], /another event or receiver/],
    [[pay('ann', 900), emit('PAID', 'SOLD')], /has moved/],
    [[emit(), tools => [pay('ann', 900)(tools), emit('SOLD', 'PAID')(tools)]], /has moved/],
    [[emit(), emit('SOLD', 'PAID')], /lacks a 'sendTo CREDIT'/],
    [[pay('ann', 900), emit('SOLD', 'PAID', 'PACKED')], /has a 'emit PACKED'/],
  ]
  for (const [parts, expected] of edits) {
    const problem = run.problemUnder(saleWith(parts))
    assert.match(String(problem?.message), expected)
    assert.equal(problem?.isWarning, undefined)
  }
})

test('an emitted event may gain a field, and patched allows any other change', () => {
  const run = new SteppedWorkflow(saleWith([pay('ann', 900), emit('SOLD')]))
  run.send('GO')
  const withField: Parts = [pay('ann', 900), tools => tools.emit({ type: 'SOLD', cents: 900 })]
  const withPatch: Parts = [tools => pay('ann', tools.patched('fee') ? 800 : 900)(tools), emit('SOLD')]
  assert.deepEqual(
    [run.problemUnder(saleWith(withField)), run.problemUnder(saleWith(withPatch))],
    [undefined, undefined],
  )
})

test("changedInput: 'warn' lets a run go on after a changed message", () => {
  const run = new SteppedWorkflow(saleWith([pay('ann', 900), emit()], 'warn'))
  run.send('GO')
  assert.equal(run.problemUnder(saleWith([pay('ann', 800), emit()], 'warn')), undefined)
})

test('a fork goes on although its messages name its own key', async t => {
  const sale = defineWorkflow({
    type: 'sale',
    types: { events: {} as AnyEventObject },
    *run({ key, sendTo, receive }) {
      sendTo(ref('wallet', key), { type: 'CREDIT', cents: 1 })
      yield* receive('PACKED')
      yield* receive('SHIPPED')
      return key
    },
  })
  const { rt, outputOf } = withWallets(t, [sale])
  await rt.actor(sale, 'ann').start()
  await rt.actor(sale, 'ann').fork('bob', { atSeq: 1 })
  for (const type of ['PACKED', 'SHIPPED']) {
    await rt.crash()
    await rt.actor(sale, 'bob').send({ type })
  }
  assert.equal(await outputOf(sale, 'bob'), 'bob')
})
