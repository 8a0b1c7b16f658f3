/** Formats measurements: as JSON lines, or as one table for each bench with a column for each measurement. */
import Table from 'cli-table3'
import type { Figure, Line } from './bench.ts'

export function jsonLine(line: Line): string {
  return JSON.stringify(line)
}

/** The measurements of one bench side by side, with a row for each figure. */
export function table(question: string, lines: readonly Line[]): string {
  const names = [...new Set(lines.flatMap(line => Object.keys(line)))].filter(name => name !== 'bench')
  const shown = new Table({
    style: { head: [], border: [], compact: true },
    colAligns: ['left', ...lines.map(() => 'right' as const)],
  })
  for (const name of names) shown.push([name, ...lines.map(line => figure(line[name]))])
  return `${String(lines[0]?.bench)}: ${question}\n${shown.toString()}`
}

function figure(value: Figure | undefined): string {
  if (value === undefined) return ''
  if (Array.isArray(value)) return value.map(one => figure(one)).join(' → ')
  return typeof value === 'number' ? value.toLocaleString('en') : String(value)
}
