/**
 * Formats the result of a demo as a table for people and as a JSON object for programs.
 */
import Table from 'cli-table3'
import type { Percentiles } from './commands-in-flight.ts'
import type { DemoResult } from './demo.ts'
import { plain } from './plain-text.ts'
import type { Speed } from './speed.ts'
import { type VerdictTime, wantedPerSecond } from './verdict-time.ts'

/** The object that `--json` prints. Rates are for each second, times in milliseconds, sizes in bytes. */
export interface DemoJson {
  readonly orders: number
  readonly commands: number
  readonly byState: Readonly<Record<string, number>>
  readonly ordersPerSecond: number
  readonly commandsPerSecond: number
  /** Speed before the first kill; absent when nothing was killed. */
  readonly withoutKills?: Speed
  /** With `--latency`. */
  readonly verdictTime?: VerdictTime
  readonly sendToAppliedMs: Percentiles
  readonly sendToSettledMs: Percentiles
  readonly chargesAsked: number
  readonly charges: number
  readonly duplicateCharges: number
  /** Requests that the gateway carried out, but answered too late or not at all. */
  readonly answersUnheard: number
  /** Requests that the gateway did not carry out: 503, no answer, or a broken connection. */
  readonly requestsFailed: number
  readonly declined: number
  readonly refunds: number
  readonly circuitOpened: number
  readonly cancelledUnrefunded: number
  /** Orders that wait for an operator. */
  readonly unresolved: number
  readonly lost: number
  readonly journalBytes: number
  readonly digest: string
}

export function demoJson(result: DemoResult): DemoJson {
  const { orders, commands, seconds, sendToAppliedMs, sendToSettledMs, ledger, journal, money } = result
  return {
    orders,
    commands,
    byState: byState(journal.states),
    ordersPerSecond: perSecond(orders, seconds),
    commandsPerSecond: perSecond(commands, seconds),
    ...(result.speed === undefined ? {} : { withoutKills: result.speed }),
    ...(result.verdictTime && { verdictTime: result.verdictTime }),
    sendToAppliedMs,
    sendToSettledMs,
    chargesAsked: ledger.chargesAsked,
    charges: ledger.charges,
    duplicateCharges: ledger.duplicateCharges,
    answersUnheard: ledger.unanswered,
    requestsFailed: ledger.failed,
    declined: ledger.declined,
    refunds: ledger.refunds,
    circuitOpened: result.circuitOpened,
    cancelledUnrefunded: money.cancelledUnrefunded,
    unresolved: result.unresolved,
    lost: journal.lost,
    journalBytes: journal.bytes,
    digest: journal.digest,
  }
}

/** @param inColour true only for a terminal. */
export function demoTable(result: DemoResult, inColour: boolean): string {
  const { orders, commands, unhandled, kills, journal, ledger, money } = result
  const json = demoJson(result)
  const rows: [string, string][] = [
    ['commands', count(commands)],
    ['  without a transition', count(unhandled)],
    ['durable steps, of all actors', count(journal.steps)],
    ...speeds(result, json),
    ['sent → applied, p50 / p99', milliseconds(json.sendToAppliedMs)],
    ['sent → settled, p50 / p99', milliseconds(json.sendToSettledMs)],
    ...verdicts(result),
    ['journal, bytes an order', count(orders === 0 ? 0 : Math.round(journal.bytes / orders))],
    ['runtime killed (kill -9)', kills === 1 ? 'once' : `${kills} times`],
    ['acknowledged commands lost', count(journal.lost)],
    ['commands applied twice', count(journal.surplus)],
    ['charges', count(ledger.charges)],
    ['  requests for charges', count(ledger.chargesAsked)],
    ...faultRows(result),
    ['  charged twice', count(ledger.duplicateCharges)],
    ['  refunds', count(ledger.refunds)],
    ['cancelled orders without refund', count(money.cancelledUnrefunded)],
    ['orders with a wrong balance', count(money.misplaced)],
    ['orders that need an operator', count(result.unresolved)],
    ...agreement(result),
    ['digest of the outcome', journal.digest.slice(0, 16)],
  ]
  const table = ordersTable(orders, journal.states, rows, inColour)
  return [table, ...(result.agreement?.differing ?? []).map(plain)].join('\n')
}

/** The orders by their final state, followed by other rows. */
export function ordersTable(
  orders: number,
  states: ReadonlyMap<string, string>,
  rows: readonly [string, string][],
  inColour: boolean,
): string {
  const table = new Table({
    head: ['orders', count(orders)],
    colAligns: ['left', 'right'],
    style: { compact: true, ...(inColour ? { head: ['bold'], border: ['grey'] } : { head: [], border: [] }) },
  })
  table.push(...Object.entries(byState(states)).map(([state, many]) => [`  ${state}`, count(many)]), ...rows)
  return table.toString()
}

/** Rows for the speed. After a run with kills, the speed without kills comes first. */
function speeds({ seconds, kills, speed }: DemoResult, json: DemoJson): [string, string][] {
  const time: [string, string] = ['time', `${seconds.toFixed(1)} s`]
  const found: [string, string][] = [
    ['orders a second', count(json.ordersPerSecond)],
    ['commands a second', count(json.commandsPerSecond)],
  ]
  if (speed === undefined) return [time, ...found]
  return [
    ['orders a second, without kills', count(speed.ordersPerSecond)],
    ['commands a second, without kills', count(speed.commandsPerSecond)],
    time,
    ...found.map(([what, many]): [string, string] => [
      `${what}, with ${kills} ${kills === 1 ? 'kill' : 'kills'}`,
      many,
    ]),
  ]
}

function verdicts({ verdictTime }: DemoResult): [string, string][] {
  if (verdictTime === undefined) return []
  const { perSecondMax, perSecond, mean } = verdictTime
  const reduced = perSecond < wantedPerSecond ? ` (${count(wantedPerSecond)} is too many here)` : ''
  return [
    ['fraud verdicts a second, at full load', count(perSecondMax)],
    ['purchase → verdict, p50 / p99', milliseconds(verdictTime)],
    [`  purchases a second${reduced}`, count(perSecond)],
    ['  mean: waiting for earlier work', `${mean.waiting} ms`],
    ['  mean: steps before the commit', `${mean.steps} ms`],
    ['  mean: commit, synced to disk', `${mean.commit} ms`],
  ]
}

/** Rows for a gateway with simulated faults. */
function faultRows({ ledger, circuitOpened }: DemoResult): [string, string][] {
  const rows: [string, number, string][] = [
    ['  moved money, answered late or never', ledger.unanswered, ''],
    ['  failed: error, silence, cut off', ledger.failed, ''],
    ['  declined', ledger.declined, ''],
    ['  circuit breaker opened', circuitOpened, ' times'],
  ]
  return rows.flatMap(([what, many, unit]) => (many === 0 ? [] : [[what, `${count(many)}${unit}`]]))
}

/**
 * The row that compares the final states with the shop's own table, orders.csv. A run without that table has no row.
 */
function agreement({ agreement: found }: DemoResult): [string, string][] {
  return found === undefined ? [] : [['agree with orders.csv', `${found.agreeing}/${found.orders}`]]
}

/** Number of orders in each final state. */
export function byState(states: ReadonlyMap<string, string>): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const state of [...states.values()].sort()) counts[state] = (counts[state] ?? 0) + 1
  return counts
}

function perSecond(many: number, seconds: number): number {
  return seconds === 0 ? 0 : Math.round(many / seconds)
}

export function count(many: number): string {
  return many.toLocaleString('en')
}

function milliseconds({ p50, p99 }: Percentiles): string {
  return `${p50} / ${p99} ms`
}
