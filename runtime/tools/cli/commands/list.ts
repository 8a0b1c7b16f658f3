/** `perdure list`: lists or counts actors by type and state. */

import { Command, Option } from 'commander'
import type { Api, Input } from '#actors/contract/contract.ts'
import type { ListedView } from '#actors/contract/views.ts'
import { EXPLAINED_MAX } from '#actors/contract/waits.ts'
import type { Attributes } from '#actors/model/attributes.ts'
import { assertComplete } from '#runtime/api/verbs/complete-search.ts'
import { pageReader } from '#runtime/core/handle/service.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { parseInteger } from '../input/arguments.ts'
import { type FilterFlags, filterOf, withFilterOptions } from '../input/filter-flags.ts'
import { unknownFilter } from '../input/known-names.ts'
import { withHelp } from '../input/with-help.ts'
import { exitCodes } from '../output/exit-codes.ts'
import { printError, printJson, printLine, printTable } from '../output/output.ts'
import { formatState, formatTime } from '../output/text.ts'
import { pagesOf, type SourceFlags, withApi, withSourceOptions } from '../sources/source.ts'

/** Default number of rows. */
const defaultRows = 100

interface Flags extends SourceFlags, FilterFlags {
  readonly orderBy?: string
  readonly newest?: boolean
  readonly oldest?: boolean
  readonly longest?: boolean
  readonly limit?: number
  readonly count?: boolean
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
    .option('--count', 'print only the number of actors')
    .option('--complete', "fail if the index is known to be incomplete; for an erasure, use 'mentions'")
    .addOption(new Option('--why', 'say why each active actor waits').conflicts('count'))
    .action(list)
  return withHelp(withSourceOptions(command), [
    'list order --in approval --idle 1h --why',
    'list order --status error --count',
    "list order --where 'customer=ann' --where 'total>100'",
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
    if (flags.complete) await assertComplete(api, { ...asked, type: type! })
    if (filter.retrying) await noteOtherRetries(api, type)
    if (flags.count) {
      const count = await api.count(filter)
      return flags.json ? printJson({ count }) : printLine(String(count))
    }
    if (!flags.json) return printRows(api, asked, flags)
    for await (const actor of listed(api, asked, flags)) printJson(actor)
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

type Row = ListedView & { readonly why?: string | undefined }

function listed(
  api: Api,
  asked: Input<'list'>,
  { limit, why }: Pick<Flags, 'limit' | 'why'>,
): AsyncGenerator<Row> {
  const page = (request: Input<'list'>) =>
    why ? explainedPage(api, request) : api.list({ ...request, limit })
  return pagesOf<Row>(pageReader<Row>(asked, new SystemClock(), page), limit)
}

async function explainedPage(api: Api, request: Input<'list'>): Promise<readonly Row[]> {
  const rows = await api.list({ ...request, limit: EXPLAINED_MAX })
  const views = await api.whyEach({
    addresses: rows.flatMap(({ id, status }) => (status === 'active' ? id : [])),
  })
  const sentences = new Map(views.map(({ id, sentence }) => [id, sentence]))
  return rows.map(row => (sentences.has(row.id) ? { ...row, why: sentences.get(row.id) } : row))
}

async function printRows(
  api: Api,
  asked: Input<'list'>,
  { limit = defaultRows, why = false }: Flags,
): Promise<void> {
  // One row beyond the limit shows whether there are more.
  const rows = await Array.fromAsync(listed(api, asked, { limit: limit + 1, why }))
  if (rows.length === 0) return printNone(api, asked)
  const shown = rows.slice(0, limit)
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
      why: why && (actor => actor.why),
    },
    ['entries'],
  )
  if (rows.length > limit)
    printError(`showing the first ${limit} actors: use --limit for more, or --count for the total`)
}

function formatAttributes(attributes: Attributes = {}): string {
  return Object.entries(attributes)
    .map(([name, value]) => `${name}=${value instanceof Date ? value.toISOString() : value}`)
    .join(' ')
}

/**
 * Reports that no actor matches. An empty list is an error only if the filter names a state or tag that does not exist.
 */
async function printNone(api: Api, asked: Input<'list'>): Promise<void> {
  const why = await unknownFilter(api, asked)
  if (why === undefined) return printLine('no actors')
  process.exitCode = exitCodes.no
  printError(why)
}
