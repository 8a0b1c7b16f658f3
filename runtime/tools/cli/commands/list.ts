/** `perdure list`: lists or counts actors by type and state. */

import { Command, Option } from 'commander'
import type { Api, Input } from '#actors/contract/contract.ts'
import { filledList } from '#actors/contract/filled-page.ts'
import type { ListedView, PageView } from '#actors/contract/views.ts'
import { EXPLAINED_MAX } from '#actors/contract/waits.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import type { Attributes } from '#actors/model/attributes.ts'
import { valuesOf } from '#actors/util/one-or-more.ts'
import { assertComplete } from '#runtime/api/verbs/complete-search.ts'
import { pageOf } from '#runtime/api/verbs/page.ts'
import { pageReader } from '#runtime/core/handle/service.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { json, parseInteger } from '../input/arguments.ts'
import { type FilterFlags, filterOf, withFilterOptions } from '../input/filter-flags.ts'
import { unknownFilter } from '../input/known-names.ts'
import { withHelp } from '../input/with-help.ts'
import { fields, printError, printJson, printLine, printTable } from '../output/output.ts'
import { formatState, formatTime, formatValue } from '../output/text.ts'
import { pagesOf, type SourceFlags, withApi, withSourceOptions } from '../sources/source.ts'

/** Default number of rows. */
const defaultRows = 100

const PAGE_FLAGS = ['page', 'cursor', 'select'] as const

interface Flags extends SourceFlags, FilterFlags {
  readonly orderBy?: string
  readonly newest?: boolean
  readonly oldest?: boolean
  readonly longest?: boolean
  readonly limit?: number
  readonly page?: boolean
  readonly cursor?: string
  readonly select?: string
  readonly argument?: unknown
  readonly count?: boolean
  readonly groupBy?: string
  readonly why?: boolean
  readonly complete?: boolean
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
    .option('--page', 'with --json, print one page: its rows, and the cursor of the next')
    .option('--cursor <cursor>', 'continue after the page that gave this cursor; implies --page')
    .option('--select <selector>', "show this selector's answer for each actor; implies --page")
    .option('--argument <json>', 'the argument of that selector', json)
    .addOption(new Option('--count', 'print only the number of actors').conflicts([...PAGE_FLAGS]))
    .addOption(
      new Option(
        '--group-by <field>',
        'count for each state, status, version, or value of attributes.NAME',
      ).conflicts([...PAGE_FLAGS, 'why']),
    )
    .option('--complete', "fail if the index is known to be incomplete; for an erasure, use 'mentions'")
    .addOption(new Option('--why', 'say why each active actor waits').conflicts('count'))
    .action(list)
  return withHelp(withSourceOptions(command), [
    'list order --in approval --idle 1h --why',
    'list order --status error --count',
    "list order --where 'customer=ann' --where 'total>100'",
    'list order --in approval --in charging --oldest --page --json',
    'list order --group-by state',
    'list order --retrying',
    'list order --prefix eu- --newer-than 1d --newest',
    'list --json | jq -r .id',
  ])
}

async function list(type: string | undefined, flags: Flags, command: Command): Promise<void> {
  if (flags.complete && type === undefined) command.error('error: --complete needs a type')
  const filter = { type, ...filterOf(flags) }
  const order = (['newest', 'oldest', 'longest'] as const).find(name => flags[name])
  const asked: Input<'list'> = { ...filter, orderBy: flags.orderBy, order }
  await withApi(flags, async api => {
    if (flags.complete) await assertComplete(api, { ...asked, type: type!, groupBy: flags.groupBy })
    if (filter.retrying) await noteOtherRetries(api, type)
    // A later page is not refused, although the last actor may have left a former state meanwhile.
    const unknown = flags.cursor ? undefined : await unknownFilter(api, filter)
    if (unknown !== undefined) throw new PerdureError('InvalidEvent', unknown)
    if (flags.groupBy !== undefined) {
      const groups = await api.countBy({ ...filter, groupBy: flags.groupBy })
      if (flags.json) return printJson({ groups })
      return groups.length === 0
        ? printLine('no actors')
        : printTable(groups, fields('value', 'count'), ['count'])
    }
    if (flags.count) {
      const count = await api.count(filter)
      return flags.json ? printJson({ count }) : printLine(String(count))
    }
    if (!flags.json) return printRows(await readPage(api, asked, flags), asked, flags)
    if (PAGE_FLAGS.some(name => flags[name] !== undefined))
      return printJson(await readPage(api, asked, flags))
    const read = async (request: Input<'list'>) => {
      const rows = await api.list({ ...request, limit: flags.why ? EXPLAINED_MAX : flags.limit })
      return flags.why ? explained(api, rows) : rows
    }
    for await (const actor of pagesOf<Row>(pageReader<Row>(asked, new SystemClock(), read), flags.limit))
      printJson(actor)
  })
}

/**
 * Tells the user if more is being retried than `--retrying` lists. That filter finds only an actor's own activities,
 * and only while they wait for their next attempt.
 */
async function noteOtherRetries(api: Api, type: string | undefined): Promise<void> {
  // A NATS user that is limited to some types may list those, but may not read the problems.
  const { problems } = await api.problems({ type }).catch(() => ({ problems: [] }))
  const total = problems.reduce((sum, { kind, count }) => sum + (kind === 'retrying' ? count : 0), 0)
  if (total > 0 && total > (await api.count({ type, retrying: true })))
    printError(
      `--retrying leaves out children and attempts that run or are queued: 'perdure problems' has all ${total}`,
    )
}

type Row = PageView['rows'][number] & { readonly why?: string | undefined }

interface RowPage extends PageView {
  readonly rows: readonly Row[]
}

/** Makes the page here, from as many lists as it needs, since `--limit` may exceed the runtime's largest page. */
async function readPage(api: Api, asked: Input<'list'>, flags: Flags): Promise<RowPage> {
  const { limit = defaultRows, cursor, select, argument } = flags
  if (limit === 0) return { rows: [] }
  const list = (query: Input<'list'> = {}) => filledList(request => api.list(request), query)
  const deps = { api: { ...api, list }, now: new SystemClock().now(), rowsMax: Number.POSITIVE_INFINITY }
  const page = await pageOf({ ...asked, limit, cursor, select, argument }, deps)
  return flags.why ? { ...page, rows: await explained(api, page.rows) } : page
}

async function explained(api: Api, rows: readonly ListedView[]): Promise<readonly Row[]> {
  const active = rows.flatMap(({ id, status }) => (status === 'active' ? id : []))
  const sentences = new Map<string, string>()
  for (let from = 0; from < active.length; from += EXPLAINED_MAX)
    for (const { id, sentence } of await api.whyEach({ addresses: active.slice(from, from + EXPLAINED_MAX) }))
      sentences.set(id, sentence)
  return rows.map(row => (sentences.has(row.id) ? { ...row, why: sentences.get(row.id) } : row))
}

function printRows(
  { rows: shown, cursor }: RowPage,
  asked: Input<'list'>,
  { why = false, select }: Flags,
): void {
  if (shown.length === 0) return printLine('no actors')
  // A column that is `false` below is left out. The start time is shown only if a time sorts or filters the list.
  const isByAge = (asked.order ?? asked.olderThanMs ?? asked.newerThanMs) !== undefined
  printTable(
    shown,
    {
      actor: actor => actor.id,
      state: actor => formatState(actor.value),
      status: actor =>
        [
          actor.status,
          actor.quarantined && (actor.suspended ? 'suspended' : 'quarantined'),
          actor.retrying && 'retrying',
        ]
          .filter(Boolean)
          .join(', '),
      tags: actor => actor.tags.join(' '),
      version: actor => actor.version,
      entries: actor => actor.seq,
      started: isByAge && (actor => formatTime(actor.startedAt)),
      last: actor => formatTime(actor.at),
      attributes:
        shown.some(actor => actor.attributes !== undefined) && (actor => formatAttributes(actor.attributes)),
      selected: select !== undefined && (actor => formatValue(actor.selected)),
      why: why && (actor => actor.why),
    },
    ['entries'],
  )
  if (cursor !== undefined)
    printError(`showing ${shown.length} actors: for the next ones, add --cursor ${cursor}`)
}

function formatAttributes(attributes: Attributes = {}): string {
  const textOf = (value: unknown) => (value instanceof Date ? value.toISOString() : value)
  return Object.entries(attributes)
    .map(([name, value]) => `${name}=${valuesOf(value).map(textOf)}`)
    .join(' ')
}
