/** `perdure list`: lists or counts actors by type and state. */

import { Command, Option } from 'commander'
import type { Api, Input } from '../../../actors/contract/contract.js'
import type { ListedView } from '../../../actors/contract/views.js'
import type { Attributes } from '../../../actors/model/attributes.js'
import { positionOf } from '../../../actors/model/list.js'
import { parseInteger } from '../input/arguments.js'
import { type FilterFlags, filterOf, withFilterOptions } from '../input/filter-flags.js'
import { unknownState } from '../input/known-names.js'
import { withHelp } from '../input/with-help.js'
import { exitCodes } from '../output/exit-codes.js'
import { printError, printJson, printLine, printTable } from '../output/output.js'
import { formatState, formatTime } from '../output/text.js'
import { pagesOf, type SourceFlags, withApi, withSourceOptions } from '../sources/source.js'

/** Default number of rows. */
const defaultRows = 100

interface Flags extends SourceFlags, FilterFlags {
  readonly orderBy?: string
  readonly newest?: boolean
  readonly oldest?: boolean
  readonly longest?: boolean
  readonly limit?: number
  readonly count?: boolean
  readonly json?: boolean
}

export function listCommand(): Command {
  const command = withFilterOptions(
    new Command('list')
      .summary('list or count actors by type and state')
      .description('List actors, in order of their ids, without waking them. Works on a stopped runtime too.')
      .argument('[type]', 'only actors of this type'),
  )
    .option('--order-by <attribute>', "sort by this attribute; '-total' for descending")
    .addOption(new Option('--newest', 'sort by start time, newest first').conflicts(['orderBy', 'oldest']))
    .addOption(new Option('--oldest', 'sort by start time, oldest first').conflicts('orderBy'))
    .addOption(
      new Option('--longest', 'sort by time in the state, longest first').conflicts([
        'orderBy',
        'newest',
        'oldest',
      ]),
    )
    .option('--limit <n>', `maximum number to show (${defaultRows}; with --json all)`, parseInteger)
    .option('--count', 'print only the number of actors')
    .action(list)
  return withHelp(withSourceOptions(command), [
    'list order --in approval --idle 1h',
    'list order --status error --count',
    "list order --where 'customer=ann' --where 'total>100'",
    'list order --retrying',
    'list order --prefix eu- --newer-than 1d --newest',
    'list --json | jq -r .id',
  ])
}

async function list(type: string | undefined, flags: Flags): Promise<void> {
  const filter = { type, ...filterOf(flags) }
  const order = (['newest', 'oldest', 'longest'] as const).find(name => flags[name])
  const asked: Input<'list'> = { ...filter, orderBy: flags.orderBy, order }
  await withApi(flags, async api => {
    if (flags.count) return printCount(await api.count(filter), flags)
    if (flags.json) {
      for await (const one of pagesOf<ListedView>(after => pageOf(api, asked, after), flags.limit))
        printJson(one)
      return
    }
    await printRows(api, asked, flags.limit ?? defaultRows)
  })
}

function pageOf(api: Api, asked: Input<'list'>, last: ListedView | undefined) {
  const after = last && positionOf({ ...last, address: last.id }, asked)
  return api.list({ ...asked, after })
}

function printCount(count: number, { json }: Flags): void {
  if (json) printJson({ count })
  else printLine(String(count))
}

async function printRows(api: Api, asked: Input<'list'>, limit: number): Promise<void> {
  const rows: ListedView[] = []
  for await (const one of pagesOf<ListedView>(after => pageOf(api, asked, after), limit + 1)) rows.push(one)
  if (rows.length === 0) return printNone(api, asked)
  const shown = rows.slice(0, limit)
  const isByAge = (asked.order ?? asked.olderThanMs ?? asked.newerThanMs) !== undefined
  const hasAttributes = shown.some(one => one.attributes !== undefined)
  printTable(
    [
      'actor',
      'state',
      'status',
      'tags',
      'version',
      'entries',
      ...(isByAge ? ['started'] : []),
      'last',
      ...(hasAttributes ? ['attributes'] : []),
    ],
    shown.map(one => [
      one.id,
      formatState(one.value),
      [one.status, one.quarantined && 'quarantined', one.retrying && 'retrying'].filter(Boolean).join(', '),
      one.tags.join(' '),
      one.version,
      one.seq,
      ...(isByAge ? [formatTime(one.startedAt)] : []),
      formatTime(one.at),
      ...(hasAttributes ? [formatAttributes(one.attributes)] : []),
    ]),
    [5],
  )
  if (rows.length > limit)
    printError(`showing the first ${limit} actors: use --limit for more, or --count for the total`)
}

function formatAttributes(attributes: Attributes = {}): string {
  return Object.entries(attributes)
    .map(([name, value]) => `${name}=${value instanceof Date ? value.toISOString() : value}`)
    .join(' ')
}

/** An empty list is an error only if the filter names a state or tag that does not exist. */
async function printNone(api: Api, { type, state, tag }: Input<'list'>): Promise<void> {
  for (const name of [state, tag === undefined ? undefined : `#${tag}`]) {
    const why = name === undefined ? undefined : await unknownState(api, type, name)
    if (why === undefined) continue
    process.exitCode = exitCodes.no
    return printError(why)
  }
  printLine('no actors')
}
