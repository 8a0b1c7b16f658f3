/** `perdure system`: load, schedules, queues and consumer groups of a runtime or a cluster. */
import { Command } from 'commander'
import type { GroupView, QueueView, SystemView } from '#actors/contract/system.ts'
import { withHelp } from '../input/with-help.ts'
import {
  type Columns,
  fields,
  formatFields,
  printJson,
  printLine,
  printTable,
  printText,
} from '../output/output.ts'
import { formatTime } from '../output/text.ts'
import { type SourceFlags, withApi, withSourceOptions } from '../sources/source.ts'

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

async function system(flags: SourceFlags): Promise<void> {
  const view = await withApi(flags, api => api.system())
  if (flags.json) return printJson(view)
  const { schedules, queues = [], groups, notices } = view
  printText(formatFields(fieldsOf(view)))
  printSection(schedules, {
    schedule: row => row.id,
    starts: row => row.type,
    cron: row => row.cron,
    'time zone': row => row.timeZone,
    'next tick': ({ paused, ticks }) => (paused === undefined ? formatTime(ticks[0]) : `paused: ${paused}`),
  })
  printSection(queues, {
    ...fields('queue', 'activity'),
    waiting: row => (row.isPartial ? `${row.waiting} or more` : row.waiting),
    running: row => row.running,
    'runs on': runsOn,
  })
  printSection(groups, {
    'consumer group': row => row.name,
    reads: row => row.type,
    unread: unreadOf,
    ...fields('pending', 'retrying', 'handled'),
  })
  printSection(view.sources ?? [], {
    source: row => row.name,
    ...fields('stream', 'state', 'sequence'),
    unread: row => row.lag ?? 'unknown',
    missed: row => row.missed,
  })
  if (notices.length > 0) printLine('')
  for (const notice of notices) printLine(notice)
}

function fieldsOf({ at, position, commandsWaiting, activitiesRunning, load, cluster }: SystemView) {
  // A sample that is more than two periods old is not the current load. Without a newer one, the rate is shown as 0.
  const last = load?.samples.findLast(sample => sample.at > at - 2 * load.periodMs)
  return [
    ['position', position],
    ['commands per second', load && ((last?.commands ?? 0) * 1_000) / load.periodMs],
    ['commit latency', last && `${last.p50Ms} ms median, ${last.p99Ms} ms 99th percentile`],
    ['commands waiting', commandsWaiting],
    ['activities running', activitiesRunning],
    ['members', cluster?.members.map(member => member.id).join(', ')],
  ] as const
}

function printSection<Item>(items: readonly Item[], columns: Columns<Item>): void {
  if (items.length === 0) return
  printLine('')
  printTable(items, columns)
}

/** Says who runs a queue's activities. `isElsewhere` means that the runtime leaves them to workers. */
function runsOn({ hasWorker, isElsewhere, workers = [] }: QueueView): string {
  if (hasWorker === true) return workers.join(', ') || 'workers'
  return isElsewhere ? 'nothing: no worker' : 'the runtime'
}

function unreadOf({ lag }: GroupView): string {
  return lag === undefined ? 'unknown' : `${lag.unread}${lag.isPartial ? ' or more' : ''}`
}
