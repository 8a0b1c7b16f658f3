import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AnyEventObject } from 'xstate'
import { verifyWaiting } from '#runtime/core/engine/verify/verify.js'
import { defineWorkflow, ref } from '#runtime/index.js'
import { withWallets } from '#test/support/wallets.js'

test('verify and the log name the runs that have passed a moved sendTo or emit, and those go on', async t => {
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
  const { rt, logged, outputOf } = withWallets(t, [rental])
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
  await rt.crash()
  assert.match(
    missed().join('\n'),
    /^rental\/out .*'sendTo CREDIT'.*twice.*\nrental\/out .*'emit EARNED'.*never sent.*$/,
  )
  await early.send({ type: 'OUT' })
  await out.send({ type: 'BACK' })
  assert.equal(logged.filter(line => line.startsWith('the run has')).length, 2)
  assert.equal(await outputOf(rental, 'out'), 'over')
})
