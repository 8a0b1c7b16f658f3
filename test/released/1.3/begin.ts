/**
 * A move that 1.3 had begun: the original is retired, and its last backup is `<path>.backup`.
 * `<path>.seen.json` gets the keys of the calls that have failed so far.
 */
import { writeFileSync } from 'node:fs'
import { basename, dirname } from 'node:path'
import { jetstream, jetstreamManager } from '@nats-io/jetstream'
import { connect } from '@nats-io/transport-node'
import { connectWithFailover } from '#runtime/addons/source/index.ts'
import { createRuntime } from '#runtime/index.ts'
import { succeed } from '#test/support/moves.ts'
import { until } from '#test/support/until.ts'
import type { Host } from '../hosts.ts'
import { flagsOf, invoice, optionsOf, world } from './actors.ts'

export async function begin(host: Host): Promise<void> {
  const { path, servers } = host
  const seen: Record<string, string> = {}
  world.call = async (name, key) => {
    seen[name] = key
    throw new Error('503')
  }
  const nats = servers ? await connectWithFailover(connect, { servers }) : undefined
  if (nats) await (await jetstreamManager(nats)).streams.add({ name: 'PAYMENTS', subjects: ['payments'] })
  const runtime = await createRuntime(optionsOf(host))
  const from = new Date()
  await runtime.actor(invoice, 'i').start()
  if (nats) await jetstream(nats).publish('payments', '30')
  else for (const amount of [30, 70]) await runtime.actor(invoice, 'i').send({ type: 'PAY', amount })
  await until(() => seen.print)
  await runtime.consumerGroup('books', invoice, { from })

  // The directory has an operator's pause, which a move keeps. The cluster has only the move's own.
  if (!nats) {
    await runtime.pause({ reason: 'the printer is broken' })
    await runtime.stop()
  }
  // The original stores the absolute path of its backup, and an archive must contain no local one.
  process.chdir(dirname(path))
  await succeed('backup', `/proc/self/cwd/${basename(path)}.backup`, '--retire', ...flagsOf(host))
  if (nats) await jetstream(nats).publish('payments', '70')
  writeFileSync(`${path}.seen.json`, JSON.stringify(seen))
}
