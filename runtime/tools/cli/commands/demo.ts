/**
 * `perdure demo`: processes orders, with crashes, and prints a table of results.
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { Command, Option } from 'commander'
import { UnavailableError } from '#actors/errors/errors.ts'
import { fromWireError } from '#actors/errors/wire-error.ts'
import { demoProgram } from '#runtime/core/util/demo-program.ts'
import { parseInteger, parsePositiveInteger } from '../input/arguments.ts'
import { withHelp } from '../input/with-help.ts'
import { exitCodes } from '../output/exit-codes.ts'
import { InterruptedError, STOP_SIGNALS } from '../output/interruption.ts'

/** This many orders take about half a minute on two cores, with twenty kills. */
const defaultOrders = 3_000
/** Defaults on a cluster, where orders run in real time and one member is killed. */
const onCluster = { orders: 500, kills: 1 }

interface Flags {
  readonly orders?: number
  readonly seed: number
  readonly input?: string
  readonly encoding?: string
  readonly kill?: number
  readonly latency?: boolean
  readonly cluster?: number
  readonly nats?: string
  readonly gatewayMs: number
  readonly gatewayFaults?: string
  readonly path?: string
  readonly keep?: boolean
  readonly summary?: boolean
  readonly table?: boolean
  readonly json?: boolean
}

export function demoCommand(): Command {
  const command = new Command('demo')
    .summary('process orders with crashes, and count lost data')
    .description('Process orders from purchase to delivery, kill the process meanwhile, and count lost data.')
    .option(
      '--orders <n>',
      `how many orders to generate (${defaultOrders}; on a cluster ${onCluster.orders})`,
      parseInteger,
    )
    .option('--seed <n>', 'the same seed gives the same orders and kills', parseInteger, 1)
    .option(
      '--input <file>',
      'orders from a file instead (JSON Lines, a JSON array, CSV or TSV, also gzipped); - is standard input',
    )
    .option('--encoding <name>', 'the encoding of that file, such as windows-1252 (UTF-8)')
    .option('--kill <n>', 'how many times to kill -9 the runtime process (0; on a cluster 1)', parseInteger)
    .addOption(
      new Option('--latency', 'also measure the time from purchase to fraud verdict').conflicts('cluster'),
    )
    .option(
      '--cluster <members>',
      'run on a cluster with this many members, in real time',
      parsePositiveInteger,
    )
    .option(
      '--nats <url>',
      'the NATS server of the cluster; default: start a local one, downloaded if necessary',
    )
    .option('--gateway-ms <ms>', 'response time of the payment gateway', parseInteger, 0)
    .option(
      '--gateway-faults <list>',
      'failure rates of the gateway, as in timeout=0.3,5xx=0.1,hang=0.01,drop=0.01,decline=0.02,latency=20',
    )
    .option('--path <dir>', 'keep the journal, ledger and logs in this new or empty directory')
    .option('--keep', 'keep the temporary directory')
    .addOption(new Option('--summary', 'end with a few sentences instead of the table').conflicts('cluster'))
    .option('--table', 'end with the table, even with --summary')
    .option('--json', 'end with one line of JSON')
    .action(demo)
  return withHelp(command, [
    'demo',
    'demo --kill 20 --gateway-faults timeout=0.3,5xx=0.1',
    'demo --cluster 3',
    'demo --orders 10000 --kill 20 --path ./demo && perdure stats --path ./demo',
  ])
}

/**
 * Runs the demo's program in a child process, and takes over its exit code.
 * @throws the error of the program, or InterruptedError
 */
async function demo({ kill, orders, ...flags }: Flags): Promise<void> {
  const usual = flags.cluster === undefined ? { orders: defaultOrders, kills: 0 } : onCluster
  const options = { ...flags, orders: orders ?? usual.orders, kills: kill ?? usual.kills }
  const program = fork(fileURLToPath(demoProgram), [JSON.stringify(options)])
  let failure: Error | undefined
  // The program's only message is the error with which it fails.
  program.on('message', wireError => {
    failure = fromWireError(wireError) ?? Object.assign(new Error(), wireError)
  })
  // On Windows `kill` ends a process at once, and the console sends its signals to both.
  const interrupt = () => process.platform === 'win32' || program.kill('SIGINT')
  for (const name of STOP_SIGNALS) process.on(name, interrupt)
  // That message may arrive after the exit, so the end of the channel is awaited too.
  const [[code, signal]] = await Promise.all([once(program, 'exit'), once(program, 'disconnect')])
  for (const name of STOP_SIGNALS) process.off(name, interrupt)
  if (failure !== undefined) throw failure
  if (code === exitCodes.interrupted) throw new InterruptedError()
  if (signal !== null) throw new UnavailableError(`the demo's process was killed by ${signal}`)
  process.exitCode = code
}
