/** `perdure problems`: shows what needs an operator, grouped by cause, and retries all of one cause. */

import { Command } from 'commander'
import { toJson } from '#actors/codec/codec.ts'
import type { Api } from '#actors/contract/contract.ts'
import { membersOf } from '#actors/contract/decide-each.ts'
import { positionOf } from '#actors/contract/filled-page.ts'
import type { ProblemMember, ProblemsReply, ProblemView } from '#actors/contract/problems.ts'
import { retrySummary } from '#actors/contract/retry-summary.ts'
import { InvalidEventError, PerdureError } from '#actors/errors/errors.ts'
import { ACTION_FAILED } from '#actors/errors/notices.ts'
import { addressOf, typeOf } from '#actors/model/address.ts'
import {
  BACKGROUND_TASK,
  kindOfProblem,
  SAGA_COMPENSATION,
  SCHEDULE_TICKS,
  UNBEGUN_WORK,
} from '#actors/model/problem.ts'
import { STUCK_MS, shellWord } from '#actors/model/settlement.ts'
import { ownFramesFirst } from '#runtime/core/util/stack-frames.ts'
import { checkpointProblemTexts } from '#runtime/core/views/checkpoint-problems.ts'
import { keptActorsText } from '#runtime/core/views/kept-actors.ts'
import { missingHistoryText } from '#runtime/core/views/missing-history.ts'
import { sourceAdvice, sourceText } from '#runtime/core/views/source-text.ts'
import { stuckGroupText } from '#runtime/core/views/stuck-group.ts'
import { unservedText } from '#runtime/core/views/wait-sentence.ts'
import { BATCH_TYPE, type BatchInput } from '#runtime/features/batches/batch-workflow.ts'
import { GROUP_TYPE } from '#runtime/features/consumer-groups/group-actor.ts'
import { parseInteger } from '../input/arguments.ts'
import { seenMembers, seenOption } from '../input/seen-set.ts'
import { withHelp } from '../input/with-help.ts'
import {
  fields,
  formatFields,
  printError,
  printJson,
  printLine,
  printTable,
  printText,
} from '../output/output.ts'
import { formatTime } from '../output/text.ts'
import { pagesOf, withApi, withSourceOptions } from '../sources/source.ts'
import { runBatch, withIdOption } from './batch.ts'
import { notePause } from './pause.ts'
import { harmlessOption, printRetrySummary, type RetryFlags, retryOperation } from './retry.ts'
import { closeProblemCommand, settleProblemCommand, stuckEventsOf } from './settle.ts'

/** How many actors or dead letters of a problem are shown by default. */
const defaultRows = 20

interface Flags extends RetryFlags {
  readonly type?: string
  readonly id?: string
  readonly limit?: number
  readonly preview?: boolean
  readonly seen?: string
}

const KINDS = {
  retrying: 'retrying',
  paused: 'paused',
  inDoubt: 'call in doubt',
  suspended: 'suspended',
  failed: 'failed',
  deadLetter: 'dead letter',
}

/**
 * Explains OUTCOME in the suggested commands. It has no `--result`, since a problem's calls are settled without one.
 */
const OUTCOME_LEGEND = 'OUTCOME is done, failed, sameKey or newKey'

export function problemsCommand(): Command {
  const list = new Command('list')
    .description('List the problems, largest first. Works on a stopped runtime too.')
    .option('--type <type>', 'only problems of this type')
    .action(listProblems)
  const show = new Command('show')
    .description("Show a problem with an example's stack, and its actors, calls or dead letters.")
    .argument('<problem>', "the problem's id")
    .option('--limit <n>', `maximum number of members (${defaultRows}; with --json all)`, parseInteger)
    .action(showProblem)
  const retry = new Command('retry')
    .summary('retry all actors or dead letters of a problem')
    .description(
      'Retry all members of a problem in a batch, which continues if this command is stopped. Activities begin their next ' +
        'attempt, dead letters are applied again, and failed actors continue where they failed, unless they did more after that.',
    )
    .argument('<problem>', "the problem's id")
    .addOption(harmlessOption())
    .addOption(seenOption('--preview'))
    .option('--preview', 'for failed actors: only say how many would be resumed, and why the others are left')
    .action((problem: string, flags: Flags) => (flags.preview ? previewRetry : retryProblem)(problem, flags))
  const id = 'retrying-3fa85f645717-9c1d22e07b4a'
  const command = new Command('problems')
    .summary('show and retry what fails, grouped by cause')
    .description(
      'Retrying and paused calls, calls in doubt, failed actors and dead letters, grouped by type, activity and cause.',
    )
    .addCommand(withHelp(withSourceOptions(list), ['problems list --type order']), { isDefault: true })
    .addCommand(withHelp(withSourceOptions(show), [`problems show ${id}`]))
    .addCommand(
      withHelp(withSourceOptions(withIdOption(retry)), [
        `problems retry ${id}`,
        `problems retry ${id.replace('retrying', 'failed')} --preview`,
      ]),
    )
    .addCommand(settleProblemCommand())
    .addCommand(closeProblemCommand())
  return withHelp(command, ['problems', 'problems --json | jq -r .id', `problems retry ${id}`])
}

async function listProblems(flags: Flags): Promise<void> {
  await withApi(flags, async api => {
    printProblems(await api.problems({ type: flags.type }), flags)
    if (!flags.json) await notePause(api)
  })
}

function printProblems(reply: ProblemsReply, flags: Flags): void {
  const { problems, more, isPartial, queues = [], consumerGroups = [], sources = [] } = reply
  const { keptActors = [], missingHistories = [], checkpoints = [] } = reply
  const lists = [problems, queues, consumerGroups, sources, keptActors, missingHistories, checkpoints]
  if (flags.json) for (const problem of problems) printJson(problem)
  else if (lists.every(list => list.length === 0)) printLine('no problems')
  else if (problems.length > 0)
    printTable(
      problems,
      {
        problem: row => row.id,
        ...fields('count', 'type', 'activity'),
        last: row => formatTime(row.lastAt),
        cause: causeText,
      },
      ['count'],
    )
  // With `--json`, the remaining notes go to standard error. Scripts pass each line of the output to 'problems retry',
  // which cannot help a queue.
  const print = flags.json ? printError : printLine
  for (const problem of problems.filter(lacksResult))
    print(
      `${problem.id} needs a retry after its activity is fixed: see 'perdure problems show ${problem.id}'`,
    )
  if (missingHistories.length > 0) print(missingHistoryText(missingHistories))
  for (const text of checkpointProblemTexts(checkpoints)) print(text)
  for (const queue of queues) print(`the queue ${unservedText(queue)}`)
  for (const source of sources) print(`the source ${sourceText(source)}: ${sourceAdvice(source)}`)
  for (const kept of keptActors) print(keptActorsText(kept))
  for (const group of consumerGroups) {
    print(`the consumer group ${stuckGroupText(group)}: see the log of its consumers`)
    if (group.stuck === undefined) continue
    const address = addressOf(GROUP_TYPE, group.name)
    const { token } = seenMembers(address, stuckEventsOf(group))
    print(
      `to make dead letters of its stuck events: perdure problems settle ${shellWord(address)} failed REASON --seen ${token}`,
    )
  }
  if (more > 0)
    printError(
      `${more} smaller problems are left out${isPartial ? ', and counts may be too low' : ''}: use --type`,
    )
}

/**
 * Matches the error of machines/workflow/guarded-result.ts for a result that could not be stored. The message is
 * matched because the error of a problem's example has no details.
 */
const UNSTORED_ADVICE = /could not be stored.*retry the actor/s

/**
 * Returns whether the actors are suspended because a result could not be stored. Deploying a fixed activity does not
 * resume them: they need a retry.
 */
function lacksResult({ kind, example }: ProblemView): boolean {
  return kind === 'suspended' && UNSTORED_ADVICE.test(example.error?.message ?? '')
}

function causeText({ kind, name, message = '(various messages)', detail, example }: ProblemView): string {
  // All calls in doubt of a problem have one message, whose pattern would hide the option that it names.
  if (kind === 'inDoubt') return `${name}: ${example.error?.message ?? message}`
  // An action is one problem whatever it throws, so its message cannot have the error.
  const thrown = name === ACTION_FAILED ? example.error?.cause : undefined
  if (thrown !== undefined)
    return `${name}: ${message} (last: ${thrown.name}: ${thrown.message.split('\n', 1)[0]})`
  return `${name}: ${message}${detail === undefined || repeats(message, detail) ? '' : ` (${detail})`}`
}

/**
 * Returns whether the message already quotes the detail. Both texts are cut to the same length, so a long message lacks
 * the end of the detail that it quotes.
 */
function repeats(message: string, detail: string): boolean {
  // `long` is what follows a prefix such as `Error: ` in a message that is long enough to have been cut.
  const long = /^\w+: (.{150,})/.exec(message)?.[1]
  return message.endsWith(`: ${detail}`) || (long !== undefined && detail.startsWith(long))
}

async function showProblem(id: string, flags: Flags): Promise<void> {
  await withApi(flags, async api => {
    const type = await typeOfProblem(api, id)
    const members = (limit?: number) =>
      pagesOf<ProblemMember>(
        last => api.problemMembers({ id, after: last && positionOf(last), limit }),
        limit,
      )
    if (flags.json) {
      for await (const member of members(flags.limit)) printJson(member)
      return
    }
    const problem = (await api.problems({ type })).problems.find(problem => problem.id === id)
    const limit = flags.limit ?? defaultRows
    // The command that decides on all calls is for the very members that are counted and listed here.
    const isDecided = problem !== undefined && needsDecision(problem)
    const rows = isDecided
      ? await membersOf(id, page => api.problemMembers(page))
      : await Array.fromAsync(members(limit + 1))
    if (isDecided)
      printText(`${problemText({ ...problem, count: rows.length }, seenMembers(id, rows).token)}\n`)
    else if (problem !== undefined) printText(`${problemText(problem)}\n`)
    if (kindOfProblem(id) === 'inDoubt') printCallsInDoubt(rows.slice(0, limit))
    else
      printTable(rows.slice(0, limit), {
        actor: row => row.address,
        'dead letter': rows[0]?.letter !== undefined && (row => row.letter),
        last: row => formatTime(row.at),
        error: row => row.error?.message,
      })
    if (rows.length > limit) printError(`showing the first ${limit} members: use --limit for more`)
  })
}

function printCallsInDoubt(rows: readonly ProblemMember[]): void {
  const shown = (value: unknown) => (value === undefined ? undefined : toJson(value))
  printTable(rows, {
    actor: row => row.address,
    call: row => row.inDoubt?.call,
    stopped: row => formatTime(row.at),
    outcome: row => (row.inDoubt?.hasSucceeded ? 'succeeded' : 'unknown'),
    key: row => row.inDoubt?.idempotencyKey,
    input: row => shown(row.inDoubt?.input),
    result: row => shown(row.inDoubt?.result),
  })
}

/** The kind `failed` also covers problems of actors that are still running. Their `activity` tells which. */
const OF_RUNNING_ACTORS = new Map<string | undefined, string>([
  [BACKGROUND_TASK, 'failed task of a running workflow'],
  [SAGA_COMPENSATION, 'failed compensation of a running workflow'],
  [SCHEDULE_TICKS, 'blocked schedule'],
  [UNBEGUN_WORK, 'unbegun work of a waiting actor'],
])

/**
 * A paused call and a call in doubt always wait for an operator. Calls that have kept failing for `STUCK_MS` do too.
 */
function needsDecision({ kind, firstAt, lastAt }: ProblemView): boolean {
  return kind === 'paused' || kind === 'inDoubt' || (kind === 'retrying' && lastAt - firstAt >= STUCK_MS)
}

/** @param token names the problem's members, if they need a decision */
function problemText(problem: ProblemView, token?: string): string {
  const { kind, type, activity, count, firstAt, lastAt, example } = problem
  return formatFields([
    ['kind', (kind === 'failed' && OF_RUNNING_ACTORS.get(activity)) || KINDS[kind]],
    ['type', type],
    [kind === 'deadLetter' ? 'event' : 'activity', activity],
    ['cause', causeText(problem)],
    ['remedy', lacksResult(problem) || activity === UNBEGUN_WORK ? example.error?.message : undefined],
    ['count', count],
    ['first', formatTime(firstAt)],
    ['last', formatTime(lastAt)],
    ['example', example.address],
    kind === 'inDoubt'
      ? ['close all', `perdure problems close ${problem.id} REASON --seen ${token}`]
      : [
          'settle all',
          token && [`perdure problems settle ${problem.id} OUTCOME REASON --seen ${token}`, OUTCOME_LEGEND],
        ],
    ['stack', example.error?.stack && ownFramesFirst(example.error.stack)],
  ])
}

async function retryProblem(problem: string, flags: Flags): Promise<void> {
  if (kindOfProblem(problem) === 'inDoubt')
    throw new PerdureError(
      'NotHandled',
      `calls in doubt are not retried: check them, and run 'perdure problems close ${problem} REASON'`,
    )
  if (kindOfProblem(problem) === 'paused')
    throw new PerdureError(
      'NotHandled',
      `paused calls are not retried: run 'perdure problems settle ${problem} OUTCOME REASON', where ${OUTCOME_LEGEND}`,
    )
  const type = await withApi(flags, async api => {
    // If `--id` names an earlier batch, the type is read from that batch, since the batch may have left the problem
    // without members.
    const [start] =
      flags.id === undefined ? [] : await api.history({ address: addressOf(BATCH_TYPE, flags.id), limit: 1 })
    return start?.command.kind === 'start'
      ? (start.command.input as BatchInput).query.type
      : typeOfProblem(api, problem)
  })
  await runBatch({ query: { type, problem }, order: retryOperation(flags) }, flags, async api =>
    seenMembers(problem, await membersOf(problem, page => api.problemMembers(page))),
  )
}

async function previewRetry(problem: string, flags: Flags): Promise<void> {
  if (kindOfProblem(problem) !== 'failed')
    throw new InvalidEventError(
      problem,
      'a problem of failed actors for --preview',
      'one whose members are all retried',
    )
  await withApi(flags, async api => {
    // The result is not needed. The call throws `NotFound` if the problem is unknown.
    await typeOfProblem(api, problem)
    const members = await membersOf(problem, page => api.problemMembers(page))
    const summary = await retrySummary(members, address =>
      api.previewRetry({ address, harmless: flags.harmless }),
    )
    printRetrySummary(summary, seenMembers(problem, members).token, flags)
  })
}

/**
 * Returns the actor type that a problem is about.
 * @throws PerdureError `NotFound`
 */
async function typeOfProblem(api: Api, id: string): Promise<string> {
  const [member] = await api.problemMembers({ id, limit: 1 })
  if (member !== undefined) return typeOf(member.address)
  throw new PerdureError(
    'NotFound',
    `no actor or dead letter has the problem ${id}: 'perdure problems' lists the current ones`,
  )
}
