/**
 * What 1.7 leaves unfinished:
 * - A meter has a history that `keep` has not pruned yet, with the snapshots for that. Its readings came one at a time,
 *   so their commits store only the new ids. In a cluster, the source's stored position may lag behind them.
 * - The index of the tickets has noted the position up to which it is complete.
 * - Two chats wait for an approval. A filter has refused a reply by the staff in one, and the model's own words in the
 *   other, whose history the list of calls has replaced.
 * - A consumer group was reset, and has not delivered its events again yet.
 *
 * `<path>.seen.json` gets the idempotency keys of those events, by ticket.
 */
import { writeFileSync } from 'node:fs'
import { jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import { succeed } from '#test/support/moves.ts'
import { untilEqual } from '#test/support/until.ts'
import type { Host } from '../hosts.ts'
import {
  approve,
  KEPT_ENTRIES,
  meter,
  optionsOf,
  STORED_READINGS,
  sendReading,
  support,
  ticket,
} from './actors.ts'

/** In each shard, they are more than the sample with which a start checks the index. */
const TICKETS = 200

export async function begin(host: Host): Promise<void> {
  if (host.servers) await createStream(host.servers)
  const first = await createRuntime(optionsOf(host))
  await Promise.all(
    Array.from({ length: TICKETS }, (_, n) => first.actor(ticket, `t-${n}`).start(`buyer-${n}@example.com`)),
  )
  await maskReply(first)
  await replaceHistory(first)
  // A start prunes the histories, so this one must still be within `keep`.
  await read(first, host, 1, KEPT_ENTRIES - 2)
  await first.stop()

  const runtime = await createRuntime(optionsOf(host))
  await untilEqual(
    () => runtime.count(ticket, { where: { email: 'buyer-1@example.com' }, complete: true }),
    1,
  )
  writeFileSync(`${host.path}.seen.json`, JSON.stringify(await resetGroup(runtime, host)))
  await read(runtime, host, KEPT_ENTRIES - 1, STORED_READINGS)
}

async function createStream(servers: string): Promise<void> {
  const nats = await connect({ servers })
  await (await jetstreamManager(nats)).streams.add({ name: 'READINGS', subjects: ['readings'] })
  await nats.close()
}

async function read(runtime: Runtime, host: Host, first: number, last: number): Promise<void> {
  for (let number = first; number <= last; number++) {
    await sendReading(runtime, host, number)
    await untilEqual(async () => (await runtime.actor(meter, 'm').getSnapshot())?.context.total, number)
  }
}

async function maskReply(runtime: Runtime): Promise<void> {
  const chat = runtime.actor(support, 'masked')
  await chat.ask({ type: 'MESSAGE', message: 'Hello' }, { until: 'idle' })
  await chat.ask({
    type: 'MESSAGE',
    mode: 'append',
    message: { id: 'reply', role: 'assistant', parts: [{ type: 'text', text: 'You said POISON' }] },
  })
  await chat.ask({ type: 'MESSAGE', message: 'Refund o-1' }, { until: '#waiting' })
}

async function replaceHistory(runtime: Runtime): Promise<void> {
  const chat = runtime.actor(support, 'listed')
  await chat.ask({ type: 'MESSAGE', message: 'Refund o-2' }, { until: '#waiting' })
  await approve(runtime, 'listed')
  // The two messages after the model's refused word get no answer.
  for (const message of ['Swear', 'Hello?', 'Anyone there?'])
    await chat.ask({ type: 'MESSAGE', message }, { until: 'idle' })
  await chat.ask({ type: 'MESSAGE', message: 'Refund o-3' }, { until: '#waiting' })
}

/** Returns the keys of the events that the group has to deliver again. */
async function resetGroup(runtime: Runtime, { path, servers }: Host): Promise<Record<string, string>> {
  const keys: Record<string, string> = {}
  const group = await runtime.consumerGroup('mailer', ticket)
  async function closeAndDeliver(...tickets: string[]): Promise<void> {
    const { handled } = await group.status()
    const consumer = group.consume(({ key, idempotencyKey }) =>
      Object.assign(keys, { [key]: idempotencyKey }),
    )
    for (const key of tickets) await runtime.actor(ticket, key).send({ type: 'CLOSE' })
    await untilEqual(async () => (await group.status()).handled, handled + tickets.length)
    await consumer.stop()
  }
  const flags = servers ? ['--nats', servers] : ['--path', path]
  await closeAndDeliver('t-0')
  const { seq } = JSON.parse(await succeed('get', 'perdure:group/mailer', '--json', ...flags))
  await closeAndDeliver('t-1', 't-2')
  await succeed('reset', 'perdure:group/mailer', String(seq), 'the template is fixed', ...flags)
  delete keys['t-0']
  return keys
}
