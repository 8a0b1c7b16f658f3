import assert from 'node:assert/strict'
import { createRuntime } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import { readJson } from '../archives.ts'
import { restoreBackup, testStored } from '../hosts.ts'
import {
  buyer,
  caller,
  clerk,
  labels,
  optionsOf,
  payout,
  stock,
  ticket,
  workAfterBackup,
  world,
} from './actors.ts'

testStored(
  '1.0',
  'held commands apply in order, and a restore repeats calls under their keys',
  async host => {
    const keys: Record<string, string> = {}
    world.call = async (name, key) => {
      keys[name] = key
    }
    await using runtime = await createRuntime(optionsOf(labels.edited, host))

    const notesOf = async (key: string) => {
      await runtime.actor(ticket, key).waitFor('paid')
      return (await runtime.actor(ticket, key).ask({ type: 'NOTE', text: 'now' })).snapshot.context.notes
    }
    assert.deepEqual(
      await notesOf('suspended'),
      ['send', 'batch', 'cancel', 'now'],
      'held commands are applied in their order',
    )
    assert.deepEqual(await notesOf('slow'), ['now'], 'what was ignored during an invoke stays ignored')
    assert.ok(
      (await runtime.actor(ticket, 'suspended').send({ type: 'NOTE', text: 'send' }, { id: 'note' }))
        .duplicate,
      'an undefined field is a missing one',
    )
    const { duplicate, handled } = await runtime
      .actor(ticket, 'slow')
      .send({ type: 'NOTE', text: 'too early' }, { id: 'note' })
    assert.deepEqual({ duplicate, handled }, { duplicate: true, handled: false })

    assert.equal((await runtime.actor(buyer, 'zoë/1').getSnapshot())!.value, 'asking')
    for (const one of [runtime.actor(stock, 's'), runtime.actor(clerk, 'c')])
      assert.notEqual((await one.release()).handled, false)
    const served = await runtime.actor(buyer, 'zoë/1').waitFor(({ value }) => value !== 'asking')
    assert.deepEqual(
      [served.value, served.context.key, await runtime.actor(stock, 's').select('takers')],
      ['served', 'zoë/1', ['zoë/1']],
    )
    assert.equal(await runtime.actor(caller, 'c').output(), 7)

    const label = runtime.actor(labels.edited, 'l')
    const [past, present] = [await label.getSnapshot({ atSeq: 2 }), await label.getSnapshot()]
    assert.deepEqual(
      [past!.context.text, past!.inferred, present!.context.text, present!.inferred],
      ['first', true, 'second', undefined],
    )
    await assert.rejects(label.reset({ toSeq: 2, reason: 'a test' }), { code: 'Unavailable' })
    await runtime.stop()
    assert.deepEqual(Object.keys(keys), ['slow charge'], 'only the open call is repeated')

    await using restored = await createRuntime(optionsOf(labels.edited, await restoreBackup(host)))
    await workAfterBackup(restored, async key => {
      if (key !== 'plain') return
      await restored.actor(payout, key).send({ type: 'PAY' })
      await until(() => keys['plain transfer'])
    })
    await restored.stop()
    const repeated = Object.entries(readJson(`${host.path}.seen.json`)).filter(
      ([name]) => !/^(suspended|named transfer|early (mail|reserve|transfer))/.test(name),
    )
    assert.deepEqual(keys, Object.fromEntries(repeated))
  },
)
