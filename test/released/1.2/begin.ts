/** The work that 1.2 had begun when it was killed. `<path>.seen.json` gets the keys of the unanswered calls. */
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { createRuntime } from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import type { Host } from '../hosts.ts'
import { audit, EXTRA, optionsOf, payout, room, TOO_LARGE, table, waiter, world } from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const seen: Record<string, string> = {}
  const errors: string[] = []
  world.report = TOO_LARGE
  world.call = async (name, key) => {
    if (name.startsWith('suspended') || name === 'course 1') return
    seen[name] = key
    await new Promise(() => {})
  }
  const runtime = await createRuntime({
    ...optionsOf(host),
    onActorError: ({ error }) => void errors.push(error.name),
  })
  const kitchen = await runtime.consumerGroup('kitchen', waiter)

  await runtime.actor(room, 'room').start()
  for (const id of ['first', 'second'])
    assert.ok((await runtime.actor(room, 'room').send(EXTRA, { id })).held)
  await runtime.actor(table, 'table').start()
  await runtime.actor(waiter, 'w').start(undefined, { until: 'done' })
  await runtime.actor(payout, 'bank').start('transfer')
  await runtime.actor(payout, 'card').start('credit')
  for (const key of ['suspended', 'open']) await runtime.actor(audit, key).start()

  // The group handles the first event, is interrupted in the second, and has not read the third.
  kitchen.consume(({ event, idempotencyKey }) => world.call(`course ${event.course}`, idempotencyKey))
  await until(async () => {
    assert.deepEqual(errors.toSorted(), ['DoubleClick', 'DoubleClick', 'TooLargeError'])
    assert.deepEqual([Object.keys(seen).length, (await kitchen.status()).handled], [6, 1])
    return true
  })
  writeFileSync(`${host.path}.seen.json`, JSON.stringify(seen))
}
