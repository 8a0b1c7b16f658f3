import assert from 'node:assert/strict'
import { createRuntime } from '#runtime/index.ts'
import { hostOptions, testStored } from '../hosts.ts'
import { shop, visitor } from './actors.ts'

testStored('0.1', 'machines keep their values, children, timers and retries', async host => {
  const { servers } = host
  await using runtime = await createRuntime({ actors: [shop, visitor], ...hostOptions(host) })
  if (servers !== undefined) await runtime.actor(shop, 'open').start({ amount: 7 })
  const of = (key: string) => runtime.actor(shop, key)
  const read = async (key: string) => (await of(key).getSnapshot())!
  const { context } = await read('open')
  assert.deepEqual(
    [context.since, context.tags, context.notes, context.big, 'nothing' in context],
    [
      new Date(1_700_000_000_000),
      new Set(['a', 'ü']),
      new Map<string, unknown>([
        ['k', [1, null]],
        ['hello', new Date(5)],
      ]),
      12345678901234567890n,
      true,
    ],
  )
  assert.deepEqual(
    ((await read('packed')).context.packed as { status: string }[]).map(one => one.status),
    ['fulfilled', 'rejected', 'fulfilled'],
  )
  assert.equal((await read('asked')).context.visits, 1)
  assert.equal((await read('ended')).status, 'stopped')
  // An hour after it was stored its timer is due.
  assert.ok(['waiting', 'late'].includes((await read('waiting')).value as string))
  await of('shipping').ask({ type: 'LATER' }, { until: 'done' })
  assert.equal((await read('shipping')).context.to, 'Ann')
  const entries: string[] = []
  for await (const entry of of('open').history())
    entries.push(`${entry.seq} ${entry.command.kind} ${entry.outcome}`)
  assert.ok(entries.length >= 3, entries.join())
  const paid = await of('paying').waitFor('paid')
  assert.match(paid.context.receipt!, /paid 7$/)
})
