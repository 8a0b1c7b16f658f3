/**
 * The process that the demo kills: an embedded runtime with the order actors, which gets its commands over IPC. All its
 * state is in the journal, so a new process on the same directory continues from there.
 *
 * Arguments: the demo's directory; the port of the gateway and the time limit for its answers, in milliseconds.
 */

import { createRuntime } from 'perdure'
import type { OrderEvent } from '../orders/actors/order/events.ts'
import { afterSale, order, riskProfile } from './definitions.ts'
import { journalDirectory } from './demo-directory.ts'
import { openExternalServices } from './external-services.ts'
import type { OrderCommand } from './order-record.ts'
import { type FromRuntime, inFlightMax, type ToRuntime } from './protocol.ts'
import { reviewAnswer, reviewAnswerId } from './reviewer.ts'

const [directory = '.', gatewayPort = '0', answerMsMax = '1000'] = process.argv.slice(2)
const external = openExternalServices({
  directory,
  gatewayPort: Number(gatewayPort),
  answerMsMax: Number(answerMsMax),
  onCircuit(state) {
    console.log(`the circuit before the gateway is ${state}`)
    report({ type: 'circuit', state })
  },
  review,
})
const runtime = await createRuntime({
  time: 'event',
  // The control channel is not needed: only the supervisor uses this runtime, and restarts are frequent.
  control: false,
  actors: [order, afterSale, riskProfile],
  services: external.services,
  path: journalDirectory(directory),
  // The demo may run in a production image, and its orders are made up.
  acceptEphemeral: true,
  limits: {
    // After a kill, the runtime looks for a poison command among this many arrivals, which is slower than its normal
    // work. No more than `inFlightMax` commands can have been in flight at the kill.
    commitCommandsMax: inFlightMax,
  },
  onFailed: fail,
})

// The ids of the commands that the next `notices` message reports. `noticing` is true while that message is scheduled.
let applied: string[] = []
let unhandled: string[] = []
let settled: string[] = []
let noticing = false

process.on('message', (message: ToRuntime) => {
  receive(message).catch(fail)
})
// The supervisor has ended.
process.on('disconnect', () => process.exit())
report({ type: 'ready' })

async function receive(message: ToRuntime): Promise<void> {
  switch (message.type) {
    case 'commands':
      await Promise.all(message.commands.map(apply))
      return
    case 'settle':
      await Promise.all(message.commands.map(settle))
      return
    case 'finish':
      await runtime.finish()
      return report({ type: 'finished' })
    case 'stop':
      await runtime.stop()
      await external.close()
      process.disconnect?.()
  }
}

async function apply(command: OrderCommand): Promise<void> {
  const { id, orderId, event } = command
  try {
    const { handled } = await runtime.replay(order, orderId, event as OrderEvent, { id, at: event.at })
    applied.push(id)
    if (!handled) unhandled.push(id)
    notice()
  } catch (error) {
    return report({ type: 'refused', id, message: String(error) })
  }
  await settle(command)
}

/** Reports a command as settled, once its order has finished processing all events that were sent to it so far. */
async function settle({ id, orderId }: Pick<OrderCommand, 'id' | 'orderId'>): Promise<void> {
  await runtime.settled(order, orderId)
  settled.push(id)
  notice()
}

/**
 * Plays the reviewer. The order's request for a review calls this function and waits for it. In event time, the clock
 * follows the input, so an answer that was sent later could find that the review's deadline has passed.
 */
async function review(orderId: string): Promise<void> {
  const actor = runtime.actor(order, orderId)
  const askedAt = (await actor.getSnapshot())?.context.review?.askedAt
  const answer = askedAt === undefined ? undefined : reviewAnswer(orderId, askedAt)
  if (answer !== undefined) await actor.send(answer, { id: reviewAnswerId(orderId) })
}

/** Sends all notifications of one turn of the event loop in one message. */
function notice(): void {
  if (noticing) return
  noticing = true
  setImmediate(() => {
    noticing = false
    report({ type: 'notices', applied, settled, unhandled })
    applied = []
    settled = []
    unhandled = []
  })
}

function fail(error: unknown): void {
  const message = error instanceof Error ? (error.stack ?? error.message) : String(error)
  report({ type: 'failed', message })
}

function report(message: FromRuntime): void {
  process.send?.(message)
}
