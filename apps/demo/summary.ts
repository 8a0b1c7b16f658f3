/**
 * The result of a demo in a few sentences, for someone who runs it for the first time. It has no rate of orders, since
 * a short run with kills spends most of its time on starting processes and on compiling their code.
 */
import { type DemoResult, isFaultless } from './demo.ts'
import { count, demoTable } from './report.ts'

const NEXT = `Try next, in a checkout of Perdure:
  npm run shop             a shop in your browser, whose server you can kill
  npm run console          the console, while a payment gateway is failing
  npm start -- --table     this demo again, with its speed without kills and all figures
  npm start -- --latency   this demo again, and the time of a fraud verdict`

/** A run that failed a check gets the whole table, which shows what went wrong. */
export function demoSummary(result: DemoResult, inColour: boolean): string {
  if (!isFaultless(result))
    return `${demoTable(result, inColour)}\nThis run FAILED a check: see the figures above.`
  const { orders, kills, seconds } = result
  const killed = kills === 0 ? '' : `, and its process was killed ${plural(kills, 'time')} (kill -9)`
  const work = `Perdure ran ${plural(orders, 'order')} in ${seconds.toFixed(1)} s${killed}.`
  return ['', work, '', ...checks(result), '', ...latency(result), NEXT].join('\n')
}

function checks({ commands, agreement, unresolved }: DemoResult): string[] {
  const lines = [
    `Nothing was lost: ${plural(commands, 'command')} acknowledged, each in the journal once.`,
    "Nobody was charged twice: each payment is in the gateway's own ledger once.",
  ]
  if (agreement !== undefined)
    lines.push(`The outcome agrees with orders.csv for ${plural(agreement.orders, 'order')}.`)
  if (unresolved > 0)
    lines.push(`An operator must settle ${plural(unresolved, 'order')} whose compensation failed.`)
  return lines
}

function latency({ verdictTime }: DemoResult): string[] {
  if (verdictTime === undefined) return []
  const { p50, p99, perSecond } = verdictTime
  return [`A fraud verdict took ${p50} ms (p99: ${p99} ms) at ${count(perSecond)} purchases a second.`, '']
}

function plural(many: number, noun: string): string {
  return `${count(many)} ${noun}${many === 1 ? '' : 's'}`
}
