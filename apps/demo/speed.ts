/**
 * Measures the speed without kills, with the first orders of a demo's input. Its files are in a separate directory,
 * which is deleted at the end.
 *
 * Orders are sent in groups, each with all its commands. The start of the input alone would be mostly purchases, which
 * take several times the work of other commands.
 */
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { GatewayFaults } from './gateway/faults.ts'
import type { OrderCommand } from './order-record.ts'
import type { OrderSource } from './order-source.ts'
import { startPipeline } from './pipeline.ts'
import type { Supervisor } from './supervisor.ts'

export interface Speed {
  readonly ordersPerSecond: number
  readonly commandsPerSecond: number
}

const measuredMs = 3_000
/**
 * The first groups are not measured, since Node is still compiling the code. The warm-up ends after this share of the
 * groups or after this time, whichever comes first.
 */
const warmUp = { share: 1 / 3, ms: 3_000 }
const groupOrders = 200

/** The measurement takes at most this many orders, which is more than a machine gets through in the time measured. */
export const speedOrdersMax = 10_000

interface Group {
  orders: number
  readonly commands: OrderCommand[]
}

export interface SpeedOptions {
  readonly directory: string
  readonly faults?: Partial<GatewayFaults>
  readonly signal?: AbortSignal
}

/** @throws as `runDemo` */
export async function measureSpeed(source: OrderSource, options: SpeedOptions): Promise<Speed> {
  const groups = await groupsOf(source)
  const directory = join(options.directory, 'without-kills')
  await mkdir(directory)
  const { supervisor, race, end } = await startPipeline({ ...options, directory })
  const measure = async () => {
    await sendFor(warmUp.ms, groups.splice(0, Math.floor(groups.length * warmUp.share)), supervisor)
    return await sendFor(measuredMs, groups, supervisor)
  }
  const speed = await race(measure()).finally(end)
  // After an error, the directory is kept for its log.
  await rm(directory, { recursive: true, force: true, maxRetries: 20 })
  return speed
}

/** Divides the first `speedOrdersMax` orders into groups of `groupOrders`. The commands of later orders are dropped. */
async function groupsOf(source: OrderSource): Promise<Group[]> {
  const groups: Group[] = []
  const byOrder = new Map<string, Group>()
  for await (const command of source.commands()) {
    if (!byOrder.has(command.orderId) && byOrder.size < speedOrdersMax) {
      if (byOrder.size % groupOrders === 0) groups.push({ orders: 0, commands: [] })
      const last = groups.at(-1)!
      last.orders++
      byOrder.set(command.orderId, last)
    }
    byOrder.get(command.orderId)?.commands.push(command)
  }
  return groups
}

/** Sends whole groups until the time is up, and waits until they are settled. */
async function sendFor(ms: number, groups: readonly Group[], supervisor: Supervisor): Promise<Speed> {
  const began = performance.now()
  let [orders, commands] = [0, 0]
  for (const group of groups) {
    for (const command of group.commands) await supervisor.send(command)
    orders += group.orders
    commands += group.commands.length
    if (performance.now() - began >= ms) break
  }
  await supervisor.inFlight.until(() => supervisor.inFlight.size === 0)
  const seconds = (performance.now() - began) / 1000
  return { ordersPerSecond: Math.round(orders / seconds), commandsPerSecond: Math.round(commands / seconds) }
}
