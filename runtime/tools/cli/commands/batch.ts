/** `perdure batch`: applies one operation to all matching actors. */

import { Command } from 'commander'
import type { Api } from '#actors/contract/contract.ts'
import { seenList, type Target } from '#actors/contract/decide-each.ts'
import { retrySummary } from '#actors/contract/retry-summary.ts'
import type { ActorView, ListedView } from '#actors/contract/views.ts'
import { InvalidEventError, PerdureError, StepFailedError } from '#actors/errors/errors.ts'
import { addressOf } from '#actors/model/address.ts'
import { countedNoteText } from '#actors/model/upgrade-note.ts'
import { defined } from '#actors/util/defined.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import {
  BATCH_TYPE,
  type BatchContext,
  type BatchInput,
  type BatchOperation,
  queryOf,
  selectionOf,
  suspendedQueryOf,
} from '#runtime/features/batches/batch-workflow.ts'
import { BATCH_START_ID, isBuiltInProblem } from '#runtime/features/batches/client.ts'
import { eventOf, nonEmpty, payload } from '../input/arguments.ts'
import { type FilterFlags, filterOf, withFilterOptions } from '../input/filter-flags.ts'
import { assertKnownType, unknownFilter } from '../input/known-names.ts'
import { type SeenSet, seenActors, seenHint, seenOption } from '../input/seen-set.ts'
import { withHelp } from '../input/with-help.ts'
import { exitCodes } from '../output/exit-codes.ts'
import { interruptible } from '../output/interruption.ts'
import { printError, printJson, printLine } from '../output/output.ts'
import { pagesOf, withApi, withSourceOptions } from '../sources/source.ts'
import { harmlessOption, printRetrySummary, type RetryFlags, retryOperation } from './retry.ts'
import { BEGIN, dismissOption, RERUN } from './revisions.ts'

interface Flags extends RetryFlags, FilterFlags {
  readonly preview?: boolean
  readonly id?: string
  readonly seen?: string
}

/** Interval between progress lines. */
const PROGRESS_MS = 1_000
const PREVIEWED_ACTORS = 10
/** A preview of more actors than this has no token for `--seen`, since their list may not fit into a batch's input. */
const SEEN_ACTORS_MAX = 5_000

export function batchCommand(): Command {
  const command = new Command('batch')
    .summary('apply one operation to all matching actors')
    .description(
      'Batches: the operation is applied once to each matching active actor. A batch continues if this command is stopped.',
    )
    .addCommand(
      subcommand(
        'send',
        'Send an event to each matching actor.',
        `CANCEL '{"by":"ann"}' --where 'customer=ann' --id ann-left`,
      )
        .argument('<event>', "the event's type")
        .argument('[fields]', "the event's other fields, a JSON object", payload)
        .action((type, event, fields, flags) => run(type, { send: eventOf(event, fields) }, flags)),
    )
    .addCommand(
      subcommand(
        'cancel',
        'Cancel each matching actor. Each runs its clean-up, which the batch does not wait for.',
        `'the offer has ended' --in approval`,
      )
        .argument('<reason>', 'recorded in their histories, and given to their clean-up', nonEmpty)
        .action((type, reason, flags) => run(type, { cancel: reason }, flags)),
    )
    .addCommand(
      subcommand(
        'terminate',
        'Terminate each matching actor. Their histories are kept.',
        `'made by mistake' --in approval --idle 30d`,
      )
        .argument('<reason>', 'recorded in their histories', nonEmpty)
        .action((type, reason, flags) => run(type, { terminate: reason }, flags)),
    )
    .addCommand(
      subcommand(
        'retry',
        'Retry each matching actor now. With --status error, resume the failed ones.',
        '--in charging',
      )
        .addOption(harmlessOption())
        .action((type, flags) => run(type, retryOperation(flags), flags)),
    )
    .addCommand(
      subcommand(
        'upgrade',
        "Move each matching actor to the newest version, as 'upgrade' does.",
        '--version 1',
      )
        .option(...BEGIN)
        .addOption(dismissOption())
        .option(...RERUN)
        .action((type, { begin, dismiss, rerun, ...flags }) => {
          if (dismiss) return run(type, { upgrade: { dismiss } }, flags)
          return run(type, { upgrade: begin || rerun ? defined({ begin, rerun }) : true }, flags)
        }),
    )
  return withHelp(command, [
    `batch send order CANCEL --where 'customer=ann'`,
    `batch terminate order 'made by mistake' --in approval --idle 30d`,
  ])
}

/**
 * Makes a subcommand with the arguments and options that all batches have.
 * @param example what follows the type
 */
function subcommand(name: string, description: string, example: string): Command {
  const command = new Command(name)
    .description(description)
    .argument('<type>', 'the actor type')
    .option('--preview', 'only show the actors that match, and change nothing')
    .addOption(seenOption('--preview'))
  return withHelp(withSourceOptions(withIdOption(withFilterOptions(command))), [
    `batch ${name} order ${example}`,
  ])
}

export function withIdOption(command: Command): Command {
  return command.option('--id <id>', 'name of the batch; repeat it to see the progress', nonEmpty)
}

function run(type: string, operation: BatchOperation, flags: Flags): Promise<void> {
  const { status, ...filter } = filterOf(flags)
  if (typeof status === 'object')
    throw new InvalidEventError(type, 'one --status for a batch', status.join(', '))
  const input = { query: { ...defined({ ...filter, status }), type }, order: operation }
  if (flags.preview) return previewBatch(input, flags)
  return runBatch(input, flags, async api => seenActors(await matchingActors(api, input)))
}

/** Returns the conditions that the batch itself would use, with the defaults of its operation, which is `order`. */
function conditionsOf(input: BatchInput) {
  return { status: 'active' as const, ...selectionOf(queryOf(input), input.order) }
}

function matchingActors(api: Api, input: BatchInput, limit?: number): Promise<ListedView[]> {
  const filter = conditionsOf(input)
  return Array.fromAsync(pagesOf<ListedView>(last => api.list({ ...filter, after: last?.id, limit }), limit))
}

/** Prints which actors a batch would match. For a retry of failed actors, it prints how many would be resumed. */
async function previewBatch(input: BatchInput, flags: Flags): Promise<void> {
  const filter = conditionsOf(input)
  await withApi(flags, async api => {
    const problem = await invalidFilterReason(api, filter)
    if (problem !== undefined) {
      process.exitCode = exitCodes.no
      return printError(problem)
    }
    if ('retry' in input.order && filter.status === 'error') {
      const failed = await matchingActors(api, input)
      const summary = await retrySummary(
        failed.map(({ id }) => ({ address: id })),
        address => api.previewRetry({ address, harmless: flags.harmless }),
      )
      return printRetrySummary(summary, seenActors(failed).token, flags)
    }
    const count = await api.count(filter)
    const hasToken = count <= SEEN_ACTORS_MAX
    const actors = await matchingActors(api, input, hasToken ? undefined : PREVIEWED_ACTORS)
    const [matched, seen] = hasToken ? [actors.length, seenActors(actors).token] : [count]
    const first = actors.slice(0, PREVIEWED_ACTORS).map(({ id }) => id)
    // A retry also resumes suspended actors. No filter tells them from quarantined ones, so both are counted together.
    const suspended = suspendedQueryOf(input)
    const quarantined = suspended && (await api.count(suspended))
    if (flags.json) return printJson({ matched, first, quarantined, seen })
    printLine(`${matched} would be matched`)
    for (const address of first) printLine(address)
    if (matched > first.length) printLine(`and ${matched - first.length} more`)
    if (quarantined)
      printLine(`${quarantined} more are suspended or quarantined: the suspended ones would be retried too`)
    if (seen !== undefined && matched > 0) printLine(seenHint(seen))
  })
}

/**
 * Starts the batch unless it exists, and prints its progress and result.
 * @param readSet reads what the batch matches now, for `--seen`
 */
export async function runBatch(
  input: BatchInput,
  flags: Flags,
  readSet: (api: Api) => Promise<SeenSet<Target>>,
): Promise<void> {
  const id = flags.id ?? mintCommandId()
  const address = addressOf(BATCH_TYPE, id)
  const { type } = input.query
  const confirmedList = async (api: Api, token: string): Promise<BatchInput['seen']> => {
    // A batch that exists has changed its actors, so their token no longer holds. Its own list is repeated instead.
    const [first] = await api.history({ address, limit: 1 })
    if (first?.command.kind === 'start') return (first.command.input as BatchInput).seen
    return seenList((await readSet(api)).shownWith(token))
  }
  const ended = await interruptible(signal =>
    withApi(
      flags,
      async api => {
        // A problem may belong to a built-in type, such as consumer groups, which is not among the program's types.
        if (!isBuiltInProblem(type, input.query.problem)) await assertKnownType(api, address, type)
        const problem = await invalidFilterReason(api, input.query)
        if (problem !== undefined) return problem
        // The command id is fixed, so repeating the command with the same `--id` only follows the existing batch.
        const seen = flags.seen === undefined ? undefined : await confirmedList(api, flags.seen)
        await api.start({ address, input: { ...input, ...(seen && { seen }) }, id: BATCH_START_ID })
        if (!flags.json) printError(`batch ${id} continues if this command is stopped`)
        return followProgress(api, address, signal, flags)
      },
      signal,
    ),
  )
  // A string is the reason why the filter was refused, and no batch was started.
  if (typeof ended === 'string') {
    process.exitCode = exitCodes.no
    return printError(ended)
  }
  const { matched, applied, skipped = 0, failed, failure, notes } = ended.context as BatchContext
  if (ended.status !== 'done') throw new StepFailedError(address, ended.seq, failureReason(ended))
  if (failed > 0) process.exitCode = exitCodes.no
  if (flags.json) return printJson({ id, matched, applied, skipped, failed, failure, notes })
  printLine(countsText(ended))
  for (const note of notes ?? []) printError(`warning: ${countedNoteText(note)}`)
}

/** Explains, as `perdure list` does, a state or tag that neither a definition nor a stored actor has. */
async function invalidFilterReason(
  api: Api,
  { type, state, tag }: BatchInput['query'],
): Promise<string | undefined> {
  // An empty name, as from an unset variable of a script, matches no actor. Such a batch has always succeeded.
  return unknownFilter(api, { type, state: state || undefined, tag: tag || undefined })
}

/** Prints progress until the batch has ended. */
async function followProgress(
  api: Api,
  address: string,
  signal: AbortSignal,
  { json }: Flags,
): Promise<ActorView> {
  for (;;) {
    try {
      const view = await api.get({ address })
      if (view !== undefined && view.status !== 'active') return view
      if (view !== undefined && !json && (view.context as BatchContext).matched > 0)
        printError(countsText(view))
    } catch (error) {
      // The batch outlives a passing failure, such as a restart of the runtime, so the polling goes on too.
      if (!(error instanceof PerdureError) || !error.retryable) throw error
    }
    await new Promise(resolve => setTimeout(resolve, PROGRESS_MS))
    signal.throwIfAborted()
  }
}

function failureReason({ status, error }: ActorView): string {
  return error === undefined ? `it was ${status}` : String((error as { message?: unknown }).message ?? error)
}

function countsText({ context }: ActorView): string {
  const { matched, applied, skipped = 0, failed, failure } = context as BatchContext
  const why = failure === undefined ? '' : `; the last: ${failure}`
  const left = skipped === 0 ? '' : `, ${skipped} skipped`
  return `${matched} matched, ${applied} applied${left}, ${failed} failed${why}`
}
