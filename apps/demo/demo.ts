/**
 * The demo. Orders from a source go through a runtime in a separate process, which may be killed repeatedly; the
 * payment gateway is another process. Afterwards, everything is checked from outside: acknowledged commands against the
 * journal, charges against the gateway's ledger, and final states against the shop's table, if there is one.
 */
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type Agreement, compareWithTable } from './agreement.ts'
import type { Percentiles } from './commands-in-flight.ts'
import { journalDirectory, ledgerFile } from './demo-directory.ts'
import type { GatewayFaults } from './gateway/faults.ts'
import { countLedger, type LedgerCount } from './gateway/ledger.ts'
import { auditJournal, type JournalFindings } from './journal-audit.ts'
import { KillPlan } from './kill-plan.ts'
import { findMoney, type MoneyFindings } from './money.ts'
import type { OrderSource } from './order-source.ts'
import { FileSource, GeneratedSource } from './order-source.ts'
import { needsPerson } from './order-state.ts'
import { startPipeline } from './pipeline.ts'
import { measureSpeed, type Speed, speedOrdersMax } from './speed.ts'
import type { Supervisor } from './supervisor.ts'
import { measureVerdictTime, type VerdictTime } from './verdict-time.ts'

export interface DemoOptions {
  /** Number of orders to generate, and the seed. */
  readonly orders: number
  readonly seed: number
  /** A file of records instead of generated orders. */
  readonly input?: string
  /** The encoding of `input`. The default is UTF-8. */
  readonly encoding?: string
  readonly kills: number
  /** Whether to measure the speed without kills first. */
  readonly speedFirst?: boolean
  /** Whether to measure the time of a fraud verdict too. */
  readonly latency?: boolean
  /** Simulated faults of the payment gateway. */
  readonly faults?: Partial<GatewayFaults>
  /** Directory for all files. */
  readonly directory: string
  /** Aborts the demo. */
  readonly signal?: AbortSignal
}

/** Callbacks that report the progress. */
export interface DemoProgress {
  begin(title: string): void
  update(state: { progress: number; orders: number; commands: number; kills: number }): void
  stop(): void
}

export interface DemoResult {
  readonly title: string
  /** Speed for the same orders before the first kill; only with `speedFirst`. */
  readonly speed?: Speed
  readonly verdictTime?: VerdictTime
  readonly orders: number
  readonly commands: number
  /** Commands applied without a transition. */
  readonly unhandled: number
  readonly kills: number
  /** From the first command until all were settled. */
  readonly seconds: number
  readonly sendToAppliedMs: Percentiles
  readonly sendToSettledMs: Percentiles
  readonly journal: JournalFindings
  readonly ledger: LedgerCount
  readonly money: MoneyFindings
  /** How often the circuit breaker of the gateway opened. */
  readonly circuitOpened: number
  /** Orders whose compensations failed, and which wait for an operator. */
  readonly unresolved: number
  readonly agreement: Agreement | undefined
}

/** Whether all guarantees were kept. */
export function isFaultless({ journal, ledger, money, agreement }: DemoResult): boolean {
  return (
    journal.lost === 0 &&
    journal.surplus === 0 &&
    ledger.duplicateCharges === 0 &&
    money.misplaced === 0 &&
    (agreement === undefined || agreement.agreeing === agreement.orders)
  )
}

/**
 * @throws PerdureError `Unavailable` when a process fails by itself, SetupError and InputError for bad
 * input, the signal's reason.
 */
export async function runDemo(options: DemoOptions, progress: DemoProgress): Promise<DemoResult> {
  const result = await runWithSpeed(options, progress)
  if (options.latency !== true) return result
  progress.begin('Last, the time from a purchase to its fraud verdict')
  return { ...result, verdictTime: await measureVerdictTime(options).finally(() => progress.stop()) }
}

async function runWithSpeed(options: DemoOptions, progress: DemoProgress): Promise<DemoResult> {
  const { input, orders, seed, kills } = options
  const first =
    input === undefined ? new GeneratedSource(orders, seed) : new FileSource(input, options.encoding)
  if (options.speedFirst !== true) return await runOrders(first, options, progress, first.title)
  progress.begin(`${first.title}, first for some seconds without a kill`)
  const sample = input === undefined ? new GeneratedSource(Math.min(orders, speedOrdersMax), seed) : first
  const speed = await measureSpeed(sample, options).finally(() => progress.stop())
  const { ordersPerSecond, commandsPerSecond } = speed
  const figures = `${count(ordersPerSecond)} orders a second, ${count(commandsPerSecond)} commands a second`
  const title = `${figures}. Now with ${kills === 1 ? 'one kill' : `${kills} kills`} (kill -9):`
  return { ...(await runOrders(first.again(), options, progress, title)), speed }
}

function count(many: number): string {
  return many.toLocaleString('en')
}

async function runOrders(
  source: OrderSource,
  options: DemoOptions,
  progress: DemoProgress,
  title: string,
): Promise<DemoResult> {
  const pipeline = await startPipeline(options)
  const { supervisor } = pipeline
  try {
    progress.begin(title)
    const startedAt = performance.now()
    await pipeline.race(feed(source, supervisor, options, progress))
    const seconds = (performance.now() - startedAt) / 1000
    await supervisor.stop()
    return await conclude(source, supervisor, seconds, options)
  } finally {
    progress.stop()
    await pipeline.end()
  }
}

async function feed(
  source: OrderSource,
  supervisor: Supervisor,
  { kills, seed }: DemoOptions,
  progress: DemoProgress,
): Promise<void> {
  const plan = new KillPlan(kills, seed, () => supervisor.kill())
  const progressNow = () => ({
    progress: supervisor.inFlight.applied / Math.max(1, source.expectedCommands),
    orders: source.counts.size,
    commands: supervisor.inFlight.applied,
    kills: supervisor.kills,
  })
  for await (const command of source.commands()) {
    await supervisor.send(command)
    plan.reach(source.progress)
    progress.update(progressNow())
  }
  // The last kills may happen while the last timers fire.
  await Promise.all([plan.done(), supervisor.finish()])
  progress.update(progressNow())
}

async function conclude(
  source: OrderSource,
  supervisor: Supervisor,
  seconds: number,
  { input, directory }: DemoOptions,
): Promise<DemoResult> {
  const { inFlight, unhandled, kills, circuitOpened } = supervisor
  const findings = await auditJournal(journalDirectory(directory), source.again().commands())
  const ledger = await countLedger(ledgerFile(directory))
  // The shop's own table of statuses is optional, and is looked for next to the input file.
  const table = input === undefined ? undefined : join(dirname(input), 'orders.csv')
  return {
    title: source.title,
    orders: source.counts.size,
    commands: inFlight.applied,
    unhandled,
    kills,
    seconds,
    sendToAppliedMs: inFlight.sendToAppliedMs,
    sendToSettledMs: inFlight.sendToSettledMs,
    journal: findings,
    ledger,
    money: findMoney(findings.states, findings.amounts, ledger.kept),
    circuitOpened,
    unresolved: [...findings.states.values()].filter(needsPerson).length,
    agreement:
      table !== undefined && existsSync(table) ? await compareWithTable(table, findings.states) : undefined,
  }
}
