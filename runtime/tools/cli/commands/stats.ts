/** `perdure stats`: the runtime of a directory, and its metrics. */

import { Command } from 'commander'
import type { Description, Stats } from '#actors/contract/views.ts'
import { formatPause } from '#runtime/api/verbs/system/findings.ts'
import { withHelp } from '../input/with-help.ts'
import { fields, formatFields, printJson, printLine, printTable, printText } from '../output/output.ts'
import { formatTime } from '../output/text.ts'
import { type SourceFlags, withApi, withSourceOptions } from '../sources/source.ts'

export function statsCommand(): Command {
  const command = new Command('stats')
    .summary('status and metrics of a runtime')
    .description(
      'Show which runtime uses a data directory, and how much is stored in it. Works on a stopped runtime too.',
    )
    .action(stats)
  return withHelp(withSourceOptions(command), ['stats', 'stats --path ./data --json'])
}

async function stats(flags: SourceFlags): Promise<void> {
  const [description, numbers] = await withApi(flags, api => Promise.all([api.describe(), api.stats()]))
  if (flags.json) return printJson({ ...description, ...numbers })
  printText(formatFields(fieldsOf(description, numbers)))
  if (numbers.actors.length === 0) return
  printLine('')
  printTable(numbers.actors, { ...fields('type', 'version', 'status'), actors: row => row.count }, ['actors'])
}

function fieldsOf(
  { mode, path, pid, startedAt, perdure }: Description,
  { position, bytes, deadLetters, paused, live }: Stats,
) {
  return [
    ['directory', path],
    [
      'runtime',
      mode === 'live'
        ? `running, pid ${pid}, perdure ${perdure}`
        : `${stoppedRuntimeText(pid)}; read from its journal`,
    ],
    ['since', startedAt === undefined ? undefined : formatTime(startedAt)],
    ['paused', paused && formatPause(paused)],
    ['position', position],
    ['bytes', bytes],
    ['dead letters', deadLetters],
    ['commands waiting', live?.commandsWaiting],
    ['activities running', live?.activitiesRunning],
    ['actors in memory', live?.actorsInMemory],
  ] as const
}

/** What is known of a runtime whose journal was read without it. */
function stoppedRuntimeText(pid: number | undefined): string {
  return pid === undefined ? 'not running' : `running (pid ${pid}) without a control socket`
}
