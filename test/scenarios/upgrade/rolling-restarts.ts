/**
 * Measures the availability of planned work: `npm run test:restarts -- --requests N --rate PER_SECOND --rounds N`.
 *
 * The order service runs as in its compose.yaml, behind Caddy. A shop sends requests at a fixed rate, and repeats none.
 * Each round restarts both members and the three NATS servers, one at a time. If the rounds take longer than the
 * requests, the shop goes on sending until they have ended.
 */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { cpus, tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { onPath } from '#test/support/programs.ts'
import { root } from '#test/support/root.ts'
import { holdsWithin, now, sleep, Timeline } from '../network/timeline.ts'
import { ComposeProject, MEMBERS, SERVERS } from '../order-service/compose.ts'
import { Providers } from '../order-service/providers.ts'
import { type Outcome, ShopRequests } from './shop-requests.ts'

const SHOP_TOKEN = 's'.repeat(48)
const FIRST_RESTART_SECONDS = 5
const CHARGE_SECONDS_MAX = 60

const { values } = parseArgs({
  options: {
    requests: { type: 'string', default: '100000' },
    rate: { type: 'string', default: '100' },
    rounds: { type: 'string', default: '10' },
  },
})
const [requests, rate, rounds] = [Number(values.requests), Number(values.rate), Number(values.rounds)]
assert.ok(requests > 0 && rate > 0 && rounds >= 0, 'expected numbers for --requests, --rate and --rounds')
const caddy = onPath('caddy').find(existsSync)
assert.ok(caddy, 'caddy is missing: install it from conda-forge, and put it on the PATH')

const directory = mkdtempSync(join(tmpdir(), 'perdure-restarts-'))
process.on('exit', () => rmSync(directory, { recursive: true, force: true }))
mkdirSync(join(root, 'dist/timelines'), { recursive: true })
const timelineFile = join(root, `dist/timelines/rolling-restarts.${Date.now()}.log`)
const timeline = new Timeline(timelineFile)
console.log(`The logs of all programs, with the same times as below, are in ${timelineFile}`)

await using providers = new Providers()
const { NODE_ENV, GATEWAY_URL, GATEWAY_RELEASE, SIGNAL_KEY, CURRENCY } = await providers.listen()
const dotEnv = {
  NODE_ENV,
  GATEWAY_URL,
  GATEWAY_RELEASE,
  SIGNAL_KEY,
  CURRENCY,
  MAIL: 'off',
  CARRIER: 'off',
  SHOP_TOKEN,
  STAFF_TOKEN: 't'.repeat(48),
  NATS_TOKEN: 'n'.repeat(48),
}
await using project = new ComposeProject(directory, dotEnv, {
  caddy,
  onOutput: (container, text) => timeline.note(container, text.trimEnd()),
})
await project.run('docker compose up --wait')

const shop = new ShopRequests(project.proxyUrl, SHOP_TOKEN)
await shop.placeFirstOrders()
const restarts: { name: string; beganAt: number }[] = []
const loadBeganAt = now()
const cpuBefore = readCpuTimes()
let isRestarting = true
await Promise.all([sendRequests(), restartInTurn().finally(() => (isRestarting = false))])
const { failures } = shop
printFigures()
await assertChargedOnce()
if (failures.length > 0) process.exitCode = 1

/** The rate does not depend on the answers, so an outage meets as many requests as it would in a shop. */
async function sendRequests(): Promise<void> {
  const answers: Promise<void>[] = []
  while (shop.sent < requests || isRestarting) {
    const secondsLeft = loadBeganAt + shop.sent / rate - now()
    if (secondsLeft > 0) await sleep(secondsLeft)
    answers.push(shop.sendNext())
  }
  await Promise.all(answers)
}

/** Spreads the restarts evenly over the time of the requests. None begins before the last has ended in good health. */
async function restartInTurn(): Promise<void> {
  const names = Array.from({ length: rounds }, () => [...MEMBERS, ...SERVERS]).flat()
  const secondsApart = requests / rate / names.length
  for (const [index, name] of names.entries()) {
    await sleep(Math.max(0, loadBeganAt + FIRST_RESTART_SECONDS + index * secondsApart - now()))
    const beganAt = now()
    restarts.push({ name, beganAt })
    timeline.note('operator', `restarts ${name}`)
    await project.restart(name)
    console.log(
      `${beganAt.toFixed(1)} s, restart ${index + 1} of ${names.length}: ${name} took ${(now() - beganAt).toFixed(1)} s; ` +
        `${shop.sent} requests sent, ${shop.failures.length} failed`,
    )
  }
}

function describe({ kind, orderId, sentAt, waited }: Outcome): string {
  const restart = restarts.findLast(({ beganAt }) => beganAt <= sentAt)
  const situation = restart
    ? `${(sentAt - restart.beganAt).toFixed(1)} s after the restart of ${restart.name} began`
    : 'before any restart'
  return `${waited.toFixed(2)} s for the ${kind} of ${orderId}, sent at ${sentAt.toFixed(1)} s, ${situation}`
}

function printFigures(): void {
  for (const outcome of failures) console.log(`FAILED after ${describe(outcome)}: ${outcome.failure}`)
  const byWait = shop.outcomes.toSorted((a, b) => a.waited - b.waited)
  const percentileMs = (share: number) => Math.round(1000 * byWait[Math.floor(share * byWait.length)]!.waited)
  const purchases = byWait.filter(({ kind }) => kind === 'purchase').length
  const cpu = readCpuTimes()
  const busyShare = 1 - (cpu.idle - cpuBefore.idle) / (cpu.total - cpuBefore.total)
  console.log(`requests: ${shop.sent} at ${rate} a second, of which ${purchases} were purchases`)
  console.log(`restarts: ${rounds} of each member and of each NATS server`)
  console.log(`failed requests: ${failures.length}`)
  console.log(`purchases that were stored, but got no verdict within 10 s: ${shop.withoutVerdict}`)
  console.log(`waits: p50 ${percentileMs(0.5)} ms, p99 ${percentileMs(0.99)} ms`)
  console.log(`longest wait: ${describe(byWait.at(-1)!)}`)
  console.log(`the machine's ${cpus().length} cores were ${Math.round(100 * busyShare)} % busy`)
}

function readCpuTimes(): { idle: number; total: number } {
  const sum = (numbers: number[]) => numbers.reduce((a, b) => a + b, 0)
  const cores = cpus().map(({ times }) => times)
  return { idle: sum(cores.map(({ idle }) => idle)), total: sum(cores.flatMap(Object.values)) }
}

async function assertChargedOnce(): Promise<void> {
  const findUncharged = () => shop.accepted.filter(id => !providers.ledger.has(`charge:${id}:charge:1`))
  await holdsWithin(CHARGE_SECONDS_MAX, () => findUncharged().length === 0)
  assert.deepEqual(findUncharged(), [], 'accepted orders were not charged')
  const charged = new Set([...providers.ledger.values()].map(({ orderId }) => orderId))
  assert.equal(charged.size, providers.ledger.size, 'an order was charged under two keys')
  console.log(`each of the ${shop.accepted.length} accepted orders was charged once`)
}
