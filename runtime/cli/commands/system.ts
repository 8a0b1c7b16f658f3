/**
 * `perdure system`: load, schedules, queues and consumer groups of a runtime or a cluster.
 */
import { Command } from 'commander'
import type { GroupView, QueueView, SystemView } from '../../../actors/contract/system.js'
import { withHelp } from '../input/with-help.js'
import { formatFields, printJson, printLine, printTable, printText } from '../output/output.js'
import { formatTime } from '../output/text.js'
import { type SourceFlags, withApi, withSourceOptions } from '../sources/source.js'

interface Flags extends SourceFlags {
  readonly json?: boolean
}

export function systemCommand(): Command {
  const command = new Command('system')
    .summary('load, schedules, queues and consumer groups')
    .description(
      'Show recent throughput and commit latency, the next tick of each schedule, what waits in each queue and whether it has a ' +
        'worker, and how far each consumer group is behind. Without a runtime, only schedules and consumer groups are known.',
    )
    .action(system)
  return withHelp(withSourceOptions(command), ['system', 'system --json | jq .queues'])
}

async function system(flags: Flags): Promise<void> {
  const view = await withApi(flags, api => api.system())
  if (flags.json) return printJson(view)
  const { schedules, queues = [], groups, notices } = view
  printText(formatFields(fieldsOf(view)))
  printSection(
    ['schedule', 'starts', 'cron', 'time zone', 'next tick'],
    schedules.map(({ id, type, cron, timeZone, ticks, paused }) => [
      id,
      type,
      cron,
      timeZone,
      paused === undefined ? formatTime(ticks[0]) : `paused: ${paused}`,
    ]),
  )
  printSection(
    ['queue', 'activity', 'waiting', 'running', 'runs on'],
    queues.map(one => [one.queue ?? '', one.activity, one.waiting, one.running, runsOn(one)]),
  )
  printSection(
    ['consumer group', 'reads', 'unread', 'pending', 'retrying', 'handled'],
    groups.map(one => [one.name, one.type, unreadOf(one), one.pending, one.retrying, one.handled]),
  )
  if (notices.length > 0) printLine('')
  for (const notice of notices) printLine(notice)
}

function fieldsOf({ at, position, commandsWaiting, activitiesRunning, load, cluster }: SystemView) {
  const last = load?.samples.findLast(one => one.at > at - 2 * load.periodMs)
  return [
    ['position', position],
    ['commands per second', load && ((last?.commands ?? 0) * 1_000) / load.periodMs],
    ['commit latency', last && `${last.p50Ms} ms median, ${last.p99Ms} ms 99th percentile`],
    ['commands waiting', commandsWaiting],
    ['activities running', activitiesRunning],
    ['members', cluster?.members.map(one => one.id).join(', ')],
  ] as const
}

function printSection(head: readonly string[], rows: readonly (readonly (string | number)[])[]): void {
  if (rows.length === 0) return
  printLine('')
  printTable(head, rows)
}

function runsOn({ hasWorker, isElsewhere, workers = [] }: QueueView): string {
  if (hasWorker === true) return workers.join(', ') || 'workers'
  return isElsewhere ? 'nothing: no worker' : 'the runtime'
}

function unreadOf({ lag }: GroupView): string {
  return lag === undefined ? 'unknown' : `${lag.unread}${lag.isPartial ? ' or more' : ''}`
}
