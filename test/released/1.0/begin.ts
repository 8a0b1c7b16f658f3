/** The work that 1.0 had begun when it was killed. `<path>.seen.json` gets what the outside world has seen. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { setTimeout as delay } from 'node:timers/promises'
import { createRuntime } from '#runtime/index.ts'
import type { Host } from '../hosts.ts'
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

export async function begin(host: Host): Promise<void> {
  const seen: Record<string, string> = {}
  world.call = async (name, key) => {
    seen[name] = key
    if (name === 'slow charge') await new Promise(() => {})
  }
  const runtime = await createRuntime(optionsOf(labels.before, host))

  // The seed of a start without an id covers the last removal of its type.
  for (const key of ['early', 'plain']) await runtime.actor(payout, key).start(10, { until: '#PAY' })
  await runtime.actor(payout, 'plain').terminate('a test')
  await runtime.actor(payout, 'plain').erase()
  await runtime.backup(`${host.path}.backup`)
  await workAfterBackup(runtime, async key => {
    await runtime.actor(payout, key).send({ type: 'PAY' })
    await delay(1000)
  })

  await runtime.actor(stock, 's').start(undefined)
  await runtime.actor(clerk, 'c').start()
  for (const one of [runtime.actor(stock, 's'), runtime.actor(clerk, 'c')]) await one.quarantine('a recount')
  await runtime.actor(buyer, 'zoë/1').start()
  await runtime.actor(caller, 'c').start()
  await runtime.actor(labels.before, 'l').start(undefined)
  for (const text of [' first ', 'second'])
    await runtime.actor(labels.before, 'l').send({ type: 'SET', text })

  world.hasBug = true
  for (const key of ['slow', 'suspended']) await runtime.actor(ticket, key).start()
  await delay(3000)
  assert.equal(
    (await runtime.actor(ticket, 'slow').send({ type: 'NOTE', text: 'too early' }, { id: 'note' })).handled,
    false,
  )
  assert.ok(
    (
      await runtime
        .actor(ticket, 'suspended')
        .send({ type: 'NOTE', text: 'send', by: undefined }, { id: 'note' })
    ).held,
  )
  await (await runtime.batch('notes', ticket, {}, { send: { type: 'NOTE', text: 'batch' } })).output()
  assert.ok((await runtime.actor(ticket, 'suspended').cancel('no show')).held)
  writeFileSync(`${host.path}.seen.json`, JSON.stringify(seen))
}
