/** One round. run.ts starts it as the first process of new namespaces, so all that it starts ends with it. */
import { loadavg } from 'node:os'
import { certificatesIn } from '#test/support/nats/certificates.ts'
import type { Order } from './books.ts'
import { Deployment, NAMED_HOST, PORTS } from './deployment.ts'
import { FAULTS } from './faults.ts'
import { Monitor } from './monitor.ts'
import { HOSTS, othersThan } from './network.ts'
import { planOf, type Role, type Strike } from './plans.ts'
import { Shop } from './shop.ts'
import { holdsWithin, longestGap, now, sleep, Timeline, waitFor } from './timeline.ts'

const HEAL_SECONDS = 60
/** The routes between the servers resume only at TCP's next retransmission. */
const REPLICATE_SECONDS = 120
/** A server that returns may cause another election, so the cluster must stay whole for this long. */
const STABLE_SECONDS = 8

const [name, directory, timelineFile] = process.argv.slice(2) as [string, string, string]
const plan = planOf(name)!
const has = (modifier: string) => plan.modifiers.includes(modifier)
const timeline = new Timeline(timelineFile)
// The certificates have only names, while the servers advertise IP addresses.
const serverNames = HOSTS.map(host => `DNS:nats-${host}`).join()
const certificates = plan.layout.hasTls ? await certificatesIn(directory, serverNames) : undefined
const deployment = new Deployment(directory, plan.layout, timeline, certificates)
// The monitor connects as the command line does.
Object.assign(process.env, deployment.tlsEnv)
const monitor = new Monitor(deployment)

await startPrograms()
const shop = await Shop.open(deployment, monitor)
const hostOf = await prepareHosts()

const struckAt = now()
await Promise.all([...plan.strikes.map(strike), has('busy') && shop.rush()])
const healedAt = now()
const wholeAt = await awaitRecovery()
const closedAt = now()
await shop.closeAndAudit()
for (const member of deployment.members) {
  const { status } = await monitor.ask(member.host, member.probePort, '/metrics', HEAL_SECONDS)
  if (status !== 200) timeline.fail(`${member.name} gives no metrics`)
}

if (timeline.problems.length > 0) await monitor.noteDetails()
printResult()
process.exit(timeline.problems.length === 0 ? 0 : 1)

async function isWhole(): Promise<boolean> {
  return (await monitor.findDefects()).length === 0
}

async function startPrograms(): Promise<void> {
  for (const server of deployment.servers) deployment.start(server)
  for (const host of HOSTS)
    await waitFor('NATS', async () => (await monitor.ask(host, PORTS.monitor, '/healthz')).status === 200)
  for (const member of [...deployment.members, ...deployment.labelMembers]) deployment.start(member)
  await waitFor('the members', isWhole)
  for (const worker of deployment.workers) deployment.start(worker)
  await waitFor('the worker', () => deployment.workers.every(worker => worker.hasStarted))
}

/** Applies the modifiers. That may move a shard, and then they must be applied to another host. */
async function prepareHosts(): Promise<Record<Role, number>> {
  const { role } = plan.strikes[0]!
  for (let hosts = await findRoles(); ;) {
    const target = hosts[role]
    if (has('leads') || has('follows')) await moveLeaders(has('leads') ? [target] : othersThan(target))
    if (has('attached') || has('apart')) await moveClients(has('attached') ? [target] : othersThan(target))
    hosts = await findRoles()
    if (hosts[role] === target) return hosts
  }
}

/** Waits until the service runs calmly. */
async function findRoles(): Promise<Record<Role, number>> {
  const isOnTime = (order: Order) => order.webhookAt !== undefined || now() - order.placedAt < 5
  await waitFor('a calm shop', () => shop.isServed(6) && shop.books.orders.every(isOnTime) && isWhole())
  const { owner, standby } = (await monitor.readShards().catch(() => []))[0] ?? {}
  if (!owner || !standby) return findRoles()
  return { owner, standby, third: othersThan(owner).find(host => host !== standby)!, named: NAMED_HOST }
}

async function moveLeaders(to: readonly number[]): Promise<void> {
  const placement = JSON.stringify({ placement: { preferred: `nats-${to.at(-1)}` } })
  await waitFor('the leaders to move', async () => {
    const misplaced = HOSTS.flatMap(host => (to.includes(host) ? [] : monitor.led.get(host)!))
    if (misplaced.length === 0) return monitor.findWeakStreams().length === 0
    const subjects = misplaced.map(stream => `$JS.API.STREAM.LEADER.STEPDOWN.${stream.name}`)
    await Promise.allSettled(subjects.map(subject => shop.connections.nats.request(subject, placement)))
    // Until the monitor has read the servers again.
    await sleep(3)
    return false
  })
}

async function moveClients(to: readonly number[]): Promise<void> {
  const countOn = (hosts: readonly number[]) => hosts.flatMap(host => monitor.clients.get(host)!).length
  // Until the monitor no longer lists its own last connection.
  await sleep(3)
  const total = countOn(HOSTS)
  const barred = HOSTS.filter(host => !to.includes(host))
  const reopen = deployment.network.filter(
    barred.map(host => ({ host, text: 'tcp dport 4222 reject with tcp reset' })),
  )
  await waitFor('the clients to move', () => countOn(to) >= total)
  reopen()
}

async function strike({ fault, role, at, seconds }: Strike): Promise<void> {
  const what = `${fault} on host ${hostOf[role]} (${role})`
  await sleep(at)
  const heal = await FAULTS[fault](deployment, hostOf[role])
  timeline.note('FAULT', what)
  await sleep(seconds)
  if (plan.mustServe && !(await holdsWithin(HEAL_SECONDS, () => shop.isServed(6))))
    timeline.fail('verdicts did not come again while the fault lasted')
  heal()
  timeline.note('HEALED', what)
}

/** @returns since when the cluster has been whole, and has given verdicts */
async function awaitRecovery(): Promise<number> {
  let since = now()
  let replicatedSince = since
  while (now() - Math.max(since, replicatedSince) < STABLE_SECONDS) {
    const defects = [...(await monitor.findDefects()), ...(shop.isServed(5) ? [] : ['no verdicts come'])]
    if (defects.length > 0) since = now()
    const weak = monitor.findWeakStreams()
    if (weak.length > 0) replicatedSince = now()
    if (replicatedSince - healedAt > REPLICATE_SECONDS) {
      timeline.fail(`these streams lack a leader or a replica: ${weak}`)
      break
    }
    if (since - healedAt > HEAL_SECONDS) {
      timeline.fail(`${HEAL_SECONDS} s after the healing, ${defects.join('; ')}`)
      break
    }
    await sleep(2)
  }
  return since
}

function printResult(): void {
  const { orders, repeats, repeatedWebhooks } = shop.books
  const format = (seconds: number) => `${seconds.toFixed(1)} s`
  const longestWait = (timeOf: (order: Order) => number | undefined) => {
    const struck = orders.filter(order => order.placedAt > struckAt - 2)
    return format(Math.max(0, ...struck.map(order => (timeOf(order) ?? 0) - order.placedAt)))
  }
  const strikes = plan.strikes.map(
    ({ fault, role, at, seconds }) => `${fault} ${role} ${at}-${at + seconds} s`,
  )
  const problems = [...new Set(timeline.problems)]
  console.log(
    [
      `${name}: ${problems.length === 0 ? 'passed' : `FAILED with ${problems.length} problems`}`,
      ...problems.slice(0, 10),
      `plan: ${[...strikes, ...plan.modifiers].join(', ')}`,
      `no verdict for ${format(longestGap(shop.verdicts, struckAt, healedAt))} in the fault, and for ` +
        `${format(longestGap(shop.verdicts, healedAt, closedAt))} after it; whole after ${format(wholeAt - healedAt)}`,
      `an order's longest wait: charge ${longestWait(order => order.chargedAt)}, ` +
        `webhook ${longestWait(order => order.webhookAt)}, ORDERS_OUT ${longestWait(order => order.decisions[0])}`,
      `${orders.length} orders, ${repeats} calls and ${repeatedWebhooks} webhooks repeated with their key; ` +
        `load average ${loadavg()[0]!.toFixed(1)}`,
    ].join('\n  '),
  )
}
