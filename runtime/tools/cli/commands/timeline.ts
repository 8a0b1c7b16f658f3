/** `perdure timeline`: an actor's states, steps, attempts, timers and children, with their durations. */
import { Command } from 'commander'
import { TIMELINE_ENTRIES, type TimelineAttempt, type TimelineRow } from '#actors/contract/timeline.ts'
import { explained } from '#actors/errors/wire-error.ts'
import type { Address } from '#actors/model/address.ts'
import { address, parseInteger, parsePositiveInteger } from '../input/arguments.ts'
import { withHelp } from '../input/with-help.ts'
import { missingInput } from '../output/history.ts'
import { fields, printJson, printLine, printTable } from '../output/output.ts'
import { formatCaller, formatTime, formatValue } from '../output/text.ts'
import { actorsOption, type SourceFlags, withApi, withSourceOptions } from '../sources/source.ts'

interface Flags extends SourceFlags {
  readonly after?: number
  readonly before?: number
  readonly limit?: number
}

export function timelineCommand(): Command {
  const command = new Command('timeline')
    .summary("an actor's steps and attempts, with their durations")
    .description(
      'Show the states, steps, attempts, timers and children of the newest entries of an actor. Works on a stopped ' +
        'runtime too; there, inputs and the start of first attempts need --actors.',
    )
    .argument('<actor>', 'TYPE/KEY, or TYPE/KEY/CHILD for a child', address)
    .option('--after <seq>', 'the entries after this one', parseInteger)
    .option('--before <seq>', 'the entries before this one', parsePositiveInteger)
    .option('--limit <n>', `number of entries (default: ${TIMELINE_ENTRIES})`, parsePositiveInteger)
    .addOption(actorsOption())
    .action(timeline)
  return withHelp(withSourceOptions(command), [
    'timeline order/o-1',
    'timeline order/o-1 --before 200 --json',
  ])
}

async function timeline(actor: Address, flags: Flags): Promise<void> {
  const { after, before, limit } = flags
  const found = await withApi(flags, api => api.timeline({ address: actor, after, before, limit }))
  if (flags.json) return printJson(found)
  // The rows cover the entries from `after + 1` to `to`. The journal still has those from `firstSeq` to `lastSeq`.
  if (found.after >= found.firstSeq) printLine(`earlier entries: --before ${found.after + 1}`)
  else if (found.firstSeq > 1) printLine(`entries before ${found.firstSeq} are no longer kept`)
  const columns = fields('entry', 'time', 'took', 'kind', 'name', 'status', 'details')
  printTable(found.rows.flatMap(linesOf), columns, ['entry', 'took'])
  if (found.to < found.lastSeq) printLine(`later entries: --after ${found.to}`)
  if (found.incomplete !== undefined)
    printLine(`some rows show only what the history has stored: ${found.incomplete}`)
}

/**
 * Returns the table's lines for a row and its attempts. A single attempt is left out unless it adds something, such as
 * its worker.
 */
function linesOf(row: TimelineRow): Record<string, string>[] {
  const { kind, name, task, status, attempts = [] } = row
  const isListed = attempts.some(
    attempt => attempt.attempt > 1 || attempt.worker !== undefined || attempt.status !== status,
  )
  const attemptLine = (attempt: TimelineAttempt) => ({
    ...spanOf(attempt),
    name: `  attempt ${attempt.attempt}`,
    status: attempt.status,
    details: [attempt.worker && `on ${attempt.worker}`, errorText(attempt)].filter(Boolean).join(': '),
  })
  const label = task === undefined ? name : `${name}[${task}]`
  return [
    {
      ...spanOf(row),
      kind: row.isOneWay ? 'send' : kind,
      name: label,
      status,
      details: detailsOf(row, isListed),
    },
    ...(isListed ? attempts.map(attemptLine) : []),
  ]
}

function spanOf({ seq, endSeq, startedAt, endedAt }: TimelineRow | TimelineAttempt) {
  // Something that began and ended in the same entry, such as an event, has no duration to show.
  const hasLength = startedAt !== undefined && endedAt !== undefined && seq !== endSeq
  return {
    entry: String(seq ?? endSeq ?? ''),
    time: formatTime(startedAt ?? endedAt),
    took: hasLength ? took(endedAt - startedAt) : '',
  }
}

const UNITS = [
  ['d', 86_400_000],
  ['h', 3_600_000],
  ['m', 60_000],
  ['s', 1_000],
] as const

function took(ms: number): string {
  const [unit, size] = UNITS.find(([, size]) => ms >= size) ?? ['ms', 1]
  return `${Number((ms / size).toFixed(1))}${unit}`
}

/** Returns the text of a row's column `details`. `hasAttempts` says that its attempts are listed below it. */
function detailsOf(row: TimelineRow, hasAttempts: boolean): string {
  const { kind, actor, caller, input, output, dueAt, endSeq } = row
  const { type: _, ...payload } = Object(input)
  // A suspension shows only the text of its error, because the stack would fill the line.
  if (kind === 'operation' && row.name === 'suspend') payload.error = errorText(payload)
  // The column `name` already has the type of an event or an operation, so only its other fields are shown here.
  const isEvent = (kind === 'event' || kind === 'timer') && Object(input).type === row.name
  const shown =
    isEvent || kind === 'operation' ? (Object.keys(payload).length === 0 ? undefined : payload) : input
  const parts = [
    caller && formatCaller(caller),
    caller?.reason,
    actor,
    formatValue(shown),
    missingInput(row),
    output === undefined ? '' : `-> ${formatValue(output)}`,
    row.inferred ? "(inferred by today's code)" : '',
    dueAt === undefined || endSeq !== undefined ? '' : `due at ${formatTime(dueAt)}`,
    // The error is not repeated if the line of the last attempt shows one.
    hasAttempts && row.attempts?.at(-1)?.error !== undefined ? '' : errorText(row),
  ]
  return parts.filter(Boolean).join(' ')
}

function errorText({ error }: TimelineRow | TimelineAttempt): string {
  return error === undefined ? '' : `${error.name}: ${explained(error)}`
}
