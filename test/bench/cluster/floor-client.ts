/** The client of the `--floor` baseline, in a separate process: a bare NATS connection. Argument: a `ClientSetting` as JSON. */
import { connect, headers } from '@nats-io/transport-node'
import { shardOf } from '#cluster/connection/names.ts'
import { commandGroupAddress, type GroupedCommand, packCommands } from '#cluster/wire/command-message.ts'
import { Latencies } from '../statistics.ts'
import { answering } from './answering.ts'
import type { ClientSample, ClientSetting } from './client.ts'
import { ANSWERS, floorCommand, ordersAnswered } from './floor-traffic.ts'

const { servers, orders, shards } = JSON.parse(process.argv[2] ?? '{}') as ClientSetting
const nc = await connect({ servers })
const latencies = new Latencies()
const subjects = Array.from(
  { length: shards },
  (_, shard) => `perdure.cmd.${commandGroupAddress('order', shard, shards).replace('/', '.')}`,
)
/** Commands to send at the end of this event loop turn, by shard. */
const due = new Map<number, GroupedCommand[]>()
let parcels = 0
/** For each order that awaits an answer: when its message was sent, and whether that was the start. */
const underway = new Map<number, { sentAt: number; isStart: boolean }>()
let last = 0
let finished = 0
let isEnding = false

nc.subscribe(`${ANSWERS}.*`, {
  callback: (_, { subject, data }) => {
    if (subject.endsWith('.+')) for (const order of ordersAnswered(data)) answered(order)
  },
})

answering({
  begin: () => {
    for (let one = 0; one < orders; one++) start()
  },
  reset: () => latencies.reset(),
  sample: (): ClientSample => ({
    finished,
    inFlight: underway.size,
    p50Ms: latencies.percentile(50),
    p99Ms: latencies.percentile(99),
    // This client waits for no states.
    underwayP50Ms: 0,
  }),
  end: async () => {
    isEnding = true
    await nc.close()
    process.nextTick(() => process.disconnect?.())
  },
})

function start(): void {
  send(++last, true)
}

function send(order: number, isStart: boolean): void {
  underway.set(order, { sentAt: performance.now(), isStart })
  const shard = shardOf(`order/o-${order}`, shards)
  const items = due.get(shard)
  if (items !== undefined) return void items.push(floorCommand(order))
  if (due.size === 0) setImmediate(leave)
  due.set(shard, [floorCommand(order)])
}

function leave(): void {
  for (const [shard, items] of due) {
    const head = headers()
    head.set('Nats-Msg-Id', `+/${ANSWERS}/${++parcels}`)
    nc.publish(subjects[shard]!, packCommands(items), { headers: head, reply: `${ANSWERS}.${parcels}` })
  }
  due.clear()
}

function answered(order: number): void {
  const sent = underway.get(order)
  if (sent === undefined || isEnding) return
  latencies.note(performance.now() - sent.sentAt)
  if (sent.isStart) return send(order, false)
  underway.delete(order)
  finished++
  start()
}
