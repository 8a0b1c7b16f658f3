/**
 * `npm run bench` runs all benches, or the named ones, and prints a table for each. `npm run -s bench -- order --json`
 * prints a line of JSON for each measurement. Progress goes to stderr.
 */

import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { availableParallelism, cpus, loadavg, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { Command, InvalidArgumentError, Option } from 'commander'
import type { Bench, BenchOptions, Line } from './bench.ts'
import { busyBench } from './busy/busy.ts'
import { childrenBench } from './children.ts'
import { cellsBench } from './cluster/cells.ts'
import { clusterBench } from './cluster/cluster.ts'
import { coldBench } from './cluster/cold.ts'
import { deployBench } from './cluster/deploy.ts'
import { roundTripsBench } from './cluster/round-trips.ts'
import { sizingBench } from './cluster/sizing.ts'
import { commandsBench } from './commands.ts'
import { conversationBench } from './conversation.ts'
import { decisionBench } from './decision.ts'
import { passBench } from './deploy-pass.ts'
import { executorBench } from './executor.ts'
import { fraudBench } from './fraud/fraud.ts'
import { goalsBench } from './goals.ts'
import { groupsBench } from './groups.ts'
import { growthBench } from './growth.ts'
import { historyBench } from './history.ts'
import { idleBench } from './idle.ts'
import { idsBench } from './ids.ts'
import { journalBench } from './journal.ts'
import { CASES } from './loads/cases.ts'
import { againstBench, loadsBench } from './loads/loads.ts'
import { lostDisksBench } from './lost-disks.ts'
import { maintenanceBench } from './maintenance.ts'
import { membersBench } from './members/members.ts'
import { mentionsBench } from './mentions.ts'
import { migrateBench } from './migrate.ts'
import { onSource } from './on-source.ts'
import { orderBench } from './order.ts'
import { clusterPagesBench, pagesBench } from './pages.ts'
import { peersBench } from './peers/peers.ts'
import { queuesBench, workersBench } from './queues.ts'
import { recoveryBench } from './recovery.ts'
import { jsonLine, table } from './report.ts'
import { retentionBench } from './retention.ts'
import { searchBench } from './search.ts'
import { serviceBench, signalsBench } from './service.ts'
import { SERVICE_CASES } from './service-cases.ts'
import { SETUPS } from './service-setup.ts'
import { shopAgeBench } from './shop-age.ts'
import { sourceBench } from './source.ts'
import { GROUPS } from './wide/groups.ts'
import { wideBench } from './wide/wide.ts'
import { workflowBench } from './workflow.ts'

const benches: readonly Bench[] = [
  orderBench,
  loadsBench,
  decisionBench,
  serviceBench,
  signalsBench,
  shopAgeBench,
  lostDisksBench,
  membersBench,
  fraudBench,
  idleBench,
  historyBench,
  idsBench,
  recoveryBench,
  passBench,
  onSource(growthBench),
  onSource(executorBench),
  childrenBench,
  onSource(workflowBench),
  onSource(conversationBench),
  journalBench,
  searchBench,
  pagesBench,
  clusterPagesBench,
  mentionsBench,
  commandsBench,
  wideBench,
  migrateBench,
  queuesBench,
  workersBench,
  retentionBench,
  maintenanceBench,
  groupsBench,
  sourceBench,
  busyBench,
  goalsBench,
  clusterBench,
  coldBench,
  deployBench,
  sizingBench,
  roundTripsBench,
  cellsBench,
  peersBench,
]

interface Flags extends Omit<BenchOptions, 'directory' | 'progress'> {
  readonly json?: boolean
}

const program = new Command('bench')
  .description('measures Perdure on this machine')
  .argument('[name...]', `of: ${benches.map(bench => bench.name).join(', ')}`)
  .option('--json', 'a line of JSON a measurement instead of tables')
  .option('--seconds <n>', 'length of a steady run', positive, 60)
  .option(
    '--orders <n>',
    'orders in flight at once (order, growth: 256; cluster, sizing: 2048; recovery: 100000; goals: 2000; members: 32 for each member)',
    positive,
  )
  .option(
    '--actors <n>',
    'actors that are there (idle, search: 1000000; pages, cluster-pages: 400000; mentions: 200000, pass: 100000, busy: 1000, shop-age: 20000, lost-disks: 100000), children of one parent (children), orders of which a tenth is live (cold: 1000000, order, cluster: 0), orders that are measured (sizing: 10000, cells: 256 for each cell)',
    positive,
  )
  .option('--entries <n>', 'entries of one actor (history, ids), events (source)', positive, 1_000_000)
  .addOption(
    new Option('--dimension <name>', 'what grows (growth); all when absent').choices([
      'orders',
      'contextKb',
      'shards',
    ]),
  )
  .option('--most <n>', 'largest size of a dimension (growth)', positive, 5_000_000)
  .option('--sync-always', 'NATS syncs each append (cluster, sizing, service, source, queues, groups)')
  .option('--no-sync-always', 'it does not: the default, except that cluster measures both')
  .addOption(
    new Option('--cases <name...>', 'what to measure (loads, against, peers)').choices([
      ...Object.keys(CASES),
      ...Object.keys(SERVICE_CASES),
      'workflow',
      'machine',
    ]),
  )
  .addOption(new Option('--setups <name...>', 'what to measure (service)').choices(Object.keys(SETUPS)))
  .addOption(
    new Option('--groups <name...>', 'what to measure (wide)').choices(GROUPS.map(({ name }) => name)),
  )
  .option('--rounds <n>', 'measurements of each case (loads: 3)', positive)
  .option(
    '--scale <n>',
    'multiplies the amount of work (loads, against, peers, members, busy, wide)',
    positive,
  )
  .option('--members <n...>', 'the sizes of the cluster (members: 1 2 4 8 16, deploy: 2 3 4)', addPositive)
  .option(
    '--checkout <directory>',
    'measure this built checkout instead (members, deploy, service), or too (lost-disks)',
    builtCheckout,
  )
  .option('--floor', 'the same messages, and nothing done for them (cluster)')
  .option('--shards <n>', 'shards of the member (cluster: 16, cold: 64)', positive)
  .option('--profiles <directory>', 'leave profiles of member and client there (cluster)')
  .option(
    '--data <path>',
    "the handbook's payments, from test/bench/fraud/prepare.py (fraud), or where to keep the stored orders (lost-disks)",
  )
  .action(runNamed)
program
  .command('against')
  .description(
    'compares the cases of the loads bench, or of the order service, with another build, in alternating pairs',
  )
  .argument('<directory>', 'a built checkout of Perdure', builtCheckout)
  .option('--pairs <n>', 'measurements of each case on each build', positive, 3)
  .option('--together', 'run both builds at the same time, to compare CPU times and bytes', false)
  .action((other: string, { pairs, together }: { pairs: number; together: boolean }) =>
    run([againstBench(other, Math.ceil(pairs), together)], program.opts<Flags>()),
  )
await program.parseAsync()

async function runNamed(names: readonly string[], flags: Flags): Promise<void> {
  const unknown = names.filter(name => !benches.some(bench => bench.name === name))
  if (unknown.length > 0) {
    console.error(
      `no bench ${unknown.join(', ')}: expected of ${benches.map(bench => bench.name).join(', ')}`,
    )
    process.exitCode = 2
    return
  }
  await run(
    benches.filter(({ name }) => names.length === 0 || names.includes(name)),
    flags,
  )
}

async function run(chosen: readonly Bench[], flags: Flags): Promise<void> {
  const progress = (what: string) => console.error(`· ${what}`)
  progress(machine())
  for (const bench of chosen) {
    const directory = mkdtempSync(join(tmpdir(), `perdure-bench-${bench.name}-`))
    try {
      const lines: Line[] = []
      for await (const line of bench.run({ ...flags, directory, progress })) {
        lines.push(line)
        if (flags.json === true) console.log(jsonLine(line))
      }
      if (flags.json !== true && lines.length > 0) console.log(`${table(bench.question, lines)}\n`)
    } finally {
      rmSync(directory, { recursive: true, force: true })
    }
  }
}

function builtCheckout(directory: string): string {
  if (!existsSync(join(directory, 'dist/bundle/index.js')))
    throw new InvalidArgumentError("it has no dist/bundle: run 'npm ci' there")
  return resolve(directory)
}

function positive(text: string): number {
  const value = Number(text)
  if (!(value > 0)) throw new InvalidArgumentError('expected a number above 0')
  return value
}

function addPositive(text: string, earlier: readonly number[] = []): number[] {
  return [...earlier, Math.ceil(positive(text))]
}

/** Describes the machine that the figures apply to. The load average reveals other busy processes. */
function machine(): string {
  const load = loadavg()[0] ?? 0
  return `Node ${process.version}, ${availableParallelism()} × ${cpus()[0]?.model ?? 'processor'}, load ${load.toFixed(1)}`
}
