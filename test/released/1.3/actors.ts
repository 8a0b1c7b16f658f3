/** A program written against 1.3, which moves. Where it has NATS, its payments come from a source with `onOutage`. */

import { streamSource } from '#runtime/addons/source/index.ts'
import { type ActivityArguments, activity, defineWorkflow } from '#runtime/index.ts'
import { type Host, hostOptions } from '../hosts.ts'

export const world = { call: async (_name: string, _key: string) => {} }

const print = activity(({ idempotencyKey }: ActivityArguments<void>) => world.call('print', idempotencyKey))

export const invoice = defineWorkflow({
  type: 'invoice',
  version: '1',
  types: { events: {} as { type: 'PAY'; amount: number }, emitted: {} as { type: 'paid'; amount: number } },
  actors: { print },
  *run({ print, receive, emit }) {
    const deposit = yield* receive('PAY')
    emit({ type: 'paid', amount: deposit.amount })
    yield* print()
    const rest = yield* receive('PAY')
    emit({ type: 'paid', amount: rest.amount })
    return [deposit.amount, rest.amount]
  },
})

const createSource = (servers: string) =>
  streamSource({
    name: 'payments',
    servers,
    stream: 'PAYMENTS',
    from: 'start',
    onOutage: 'wait',
    route: (message, to) => void to.actor(invoice, 'i').send({ type: 'PAY', amount: message.json<number>() }),
  })

export const optionsOf = (host: Host, sourceServers = host.servers) => ({
  actors: [invoice],
  sources: sourceServers ? [createSource(sourceServers)] : [],
  ...hostOptions(host),
})

/** How the command line names the host. */
export const flagsOf = ({ path, servers }: Host) => (servers ? ['--nats', servers] : ['--path', path])
