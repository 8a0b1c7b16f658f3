/**
 * The program of the demo, which `perdure demo` starts: processes orders with crashes and prints a table of results.
 *
 * Argument: its options as JSON. Exit codes: 0 when all guarantees were kept, 1 when not, 130 when interrupted. Other
 * errors are sent to the parent process.
 */
import { isClusterFaultless, runClusterDemo } from './cluster/cluster-demo.ts'
import { clusterDemoJson, clusterDemoTable } from './cluster/cluster-report.ts'
import { type DemoOptions, isFaultless, runDemo } from './demo.ts'
import { openDemoDirectory } from './demo-directory.ts'
import { parseFaults } from './gateway/faults.ts'
import { plain } from './plain-text.ts'
import { showProgress } from './progress.ts'
import { demoJson, demoTable } from './report.ts'
import { demoSummary } from './summary.ts'

interface ProgramOptions {
  readonly orders: number
  readonly seed: number
  readonly input?: string
  readonly encoding?: string
  readonly kills: number
  readonly latency?: boolean
  /** Number of cluster members to run on. */
  readonly cluster?: number
  readonly nats?: string
  readonly gatewayMs: number
  /** `timeout=0.3,5xx=0.1` */
  readonly gatewayFaults?: string
  readonly path?: string
  readonly keep?: boolean
  readonly summary?: boolean
  readonly table?: boolean
  readonly json?: boolean
}

interface Shown {
  readonly text: string
  readonly json: object
  readonly isFaultless: boolean
}

const INTERRUPTED = 130
const interruption = new AbortController()
const interrupt = () => interruption.abort(new Error('interrupted'))
process.on('SIGINT', interrupt)
process.on('SIGTERM', interrupt)
// The parent process has ended.
process.on('disconnect', interrupt)
// The reader has closed the pipe (`| head`).
process.stdout.on('error', () => process.exit())

try {
  process.exitCode = (await demo(JSON.parse(process.argv[2] ?? '{}'))) ? 0 : 1
} catch (error) {
  process.exitCode = interruption.signal.aborted ? INTERRUPTED : 1
  if (!interruption.signal.aborted) await printFailure(error as Error)
}
// The demo is over, so closing the channel to the parent process must not count as an interruption.
process.off('disconnect', interrupt)
if (process.connected) process.disconnect?.()

async function demo(given: ProgramOptions): Promise<boolean> {
  const { orders, seed, input, kills, gatewayMs, gatewayFaults = '' } = given
  const faults = { latency: gatewayMs, ...parseFaults(gatewayFaults) }
  const directory = await openDemoDirectory(given)
  let isNamed = false
  try {
    const shown = await run(given, {
      ...{ orders, seed, kills, faults, directory: directory.path, signal: interruption.signal },
      input,
      encoding: given.encoding,
      speedFirst: kills > 0 && !endsWithSummary(given),
      latency: given.latency,
    })
    console.log(shown.text)
    if (directory.isKept) console.log(`kept in ${plain(directory.path)}`)
    if (given.json === true) console.log(JSON.stringify(shown.json))
    return shown.isFaultless
  } catch (error) {
    // The directory contains the log of the demo's processes, so it is kept if the error's message refers to it.
    isNamed = error instanceof Error && error.message.includes(directory.path)
    throw error
  } finally {
    if (!isNamed) await directory.leave()
  }
}

async function run(given: ProgramOptions, options: DemoOptions): Promise<Shown> {
  const { cluster: members, nats } = given
  const inColour = process.stdout.isTTY && process.stdout.hasColors()
  const progress = showProgress(process.stdout)
  if (members === undefined) {
    const result = await runDemo(options, progress)
    const report = endsWithSummary(given) ? demoSummary : demoTable
    return { text: report(result, inColour), json: demoJson(result), isFaultless: isFaultless(result) }
  }
  const servers = nats === undefined ? {} : { servers: nats }
  const result = await runClusterDemo({ ...options, members, ...servers }, progress)
  const [text, json] = [clusterDemoTable(result, inColour), clusterDemoJson(result)]
  return { text, json, isFaultless: isClusterFaultless(result) }
}

/** `--summary` replaces the table with a few sentences, unless `--table` or `--json` is given too. */
function endsWithSummary({ summary = false, table, json }: ProgramOptions): boolean {
  return summary && !table && !json
}

/**
 * Sends an error to the parent process, or prints it if there is none. It is sent as a plain object, since an Error
 * would lose its fields on the way.
 */
async function printFailure(error: Error): Promise<void> {
  const { message, stack } = error
  if (process.send === undefined) return console.error(message)
  await new Promise(resolve => process.send!({ ...error, message, stack }, resolve))
}
