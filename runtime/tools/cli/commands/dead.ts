/** `perdure dead`: lists, counts, redrives or removes dead letters. */
import { Command } from 'commander'
import type { Api } from '#actors/contract/contract.ts'
import { decideEach } from '#actors/contract/decide-each.ts'
import type { DeadLetterView, ReceiptReply, SendReply } from '#actors/contract/views.ts'
import { DOUBLE_CLICK, RETRY_ONE_BY_ONE } from '#actors/errors/double-click.ts'
import { DeadLetterNotFoundError, PerdureError } from '#actors/errors/errors.ts'
import { explained, nameOrCode } from '#actors/errors/wire-error.ts'
import { idOf, rootOf } from '#actors/model/address.ts'
import { nonEmpty, parseInteger, pastTime } from '../input/arguments.ts'
import { seenHint, seenLetters, seenOption } from '../input/seen-set.ts'
import { withHelp } from '../input/with-help.ts'
import { exitCodes } from '../output/exit-codes.ts'
import {
  fields,
  formatFields,
  printError,
  printJson,
  printLine,
  printTable,
  printText,
} from '../output/output.ts'
import { formatTime, formatValue, receiptText } from '../output/text.ts'
import { pagesOf, reasonOption, type SourceFlags, withApi, withSourceOptions } from '../sources/source.ts'

/** Times are in milliseconds since 1970. */
interface Filter {
  readonly type?: string
  readonly event?: string
  readonly error?: string
  readonly since?: number
  readonly before?: number
}

/** How many letters are asked for in one request. Each letter may be as large as a payload. */
const PAGE_LETTERS = 100

export function deadCommand(): Command {
  const command = new Command('dead')
    .summary('dead letters: list, count, show, retry, drop')
    .description(
      'Dead letters: commands that could not be applied. They stay until they are retried or dropped.',
    )
    .addCommand(listSubcommand())
    .addCommand(countSubcommand())
    .addCommand(showSubcommand())
    .addCommand(
      actionSubcommand(
        'retry',
        'Send letters to their actors again. One that fails again becomes a new letter.',
        {
          apply: (api, id, reason) => api.retryDeadLetter({ id, reason }),
          done: 'was sent again',
          skipsDoubleClicks: true,
        },
      ).addOption(reasonOption()),
    )
    .addCommand(
      actionSubcommand('drop', "Delete letters. The failed entries stay in their actors' histories.", {
        apply: (api, id, reason) => api.dropDeadLetter({ id, reason }),
        done: 'is dropped',
      }).option('--reason <text>', 'recorded in the journal'),
    )
  return withHelp(command, ['dead count', 'dead list', 'dead show <id>', 'dead retry <id>'])
}

function withFilter(command: Command): Command {
  return withSourceOptions(
    command
      .option('--type <type>', 'only letters for actors of this type', nonEmpty)
      .option('--event <type>', 'only letters with this event', nonEmpty)
      .option(
        '--error <text>',
        'only letters with this text in the name, code or message of their error',
        nonEmpty,
      )
      .option(
        '--since <time>',
        'only letters from this time on: 2026-03-01T12:00Z, or 2h for two hours ago',
        pastTime,
      )
      .option('--before <time>', 'only letters before this time', pastTime),
  )
}

function errorText({ error }: DeadLetterView): string {
  return `${nameOrCode(error)}: ${explained(error)}`
}

function matches(letter: DeadLetterView, { type, event, error, since, before }: Filter): boolean {
  if (type !== undefined && idOf(letter.address).type !== type) return false
  if (event !== undefined && letter.event !== event) return false
  if ((since !== undefined && letter.at < since) || (before !== undefined && letter.at >= before))
    return false
  if (error === undefined) return true
  // The text may occur in the error as it is stored, with both code and name, or in the error as `list` prints it.
  const stored = `${letter.error.code ?? ''} ${letter.error.name}: ${explained(letter.error)}`
  return [stored, errorText(letter)].some(text => text.toLowerCase().includes(error.toLowerCase()))
}

async function* lettersOf(
  api: Api,
  filter: Filter,
  limit = Number.POSITIVE_INFINITY,
): AsyncGenerator<DeadLetterView> {
  let left = limit
  for await (const letter of pagesOf<DeadLetterView>(last =>
    api.deadLetters({ after: last?.id, limit: PAGE_LETTERS }),
  )) {
    if (left === 0) return
    if (!matches(letter, filter)) continue
    left--
    yield letter
  }
}

function listSubcommand(): Command {
  const command = new Command('list')
    .description('List the letters, oldest first in each shard. Works on a stopped runtime too.')
    .option('--limit <n>', 'maximum number to show', parseInteger)
    .action(list)
  return withHelp(withFilter(command), ['dead list', 'dead list --type order --since 2h'])
}

async function list(flags: SourceFlags & Filter & { readonly limit?: number }): Promise<void> {
  await withApi(flags, async api => {
    const letters = lettersOf(api, flags, flags.limit)
    if (flags.json) {
      for await (const letter of letters) printJson(letter)
      return
    }
    const rows = []
    for await (const letter of letters)
      rows.push({
        id: letter.id,
        at: letter.at,
        time: formatTime(letter.at),
        actor: letter.address,
        event: letter.event,
        error: errorText(letter),
      })
    if (rows.length === 0) return printLine('no dead letters')
    printTable(rows, fields('id', 'time', 'actor', 'event', 'error'))
    if (flags.limit === undefined) printError(seenHint(seenLetters(rows).token))
  })
}

function countSubcommand(): Command {
  const command = new Command('count')
    .description('Count the letters by type of actor, event and error. Works on a stopped runtime too.')
    .action(count)
  return withHelp(withFilter(command), ['dead count', 'dead count --since 1d'])
}

async function count(flags: SourceFlags & Filter): Promise<void> {
  const causes = new Map<string, { count: number; type: string; event: string; error: string }>()
  await withApi(flags, async api => {
    for await (const { address, event, error } of lettersOf(api, flags)) {
      // The table shows the code of an error that has no class of its own. The JSON always has the name.
      const cause = { type: idOf(address).type, event, error: flags.json ? error.name : nameOrCode(error) }
      const key = JSON.stringify(cause)
      causes.set(key, { count: (causes.get(key)?.count ?? 0) + 1, ...cause })
    }
  })
  const rows = [...causes.values()].sort((a, b) => b.count - a.count)
  if (flags.json) for (const row of rows) printJson(row)
  else if (rows.length === 0) printLine('no dead letters')
  else printTable(rows, { letters: group => String(group.count), ...fields('type', 'event', 'error') })
}

function showSubcommand(): Command {
  const command = new Command('show')
    .description('Show all fields of one letter. Works on a stopped runtime too.')
    .argument('<id>', "the id of the letter, as 'dead list' shows it")
    .action(show)
  return withHelp(withSourceOptions(command), ['dead show <id>', 'dead show <id> --json | jq .command'])
}

async function show(id: string, flags: SourceFlags): Promise<void> {
  const letter = await withApi(flags, api => api.deadLetter({ id }))
  if (letter === undefined) throw new DeadLetterNotFoundError(id)
  if (flags.json) return printJson(letter)
  const { address, at, position, event, command, error } = letter
  printText(
    formatFields([
      ['letter', id],
      ['actor', address],
      ['time', formatTime(at)],
      ['position', position],
      ['event', event],
      ['error', errorText(letter)],
      ['details', error.details === undefined ? undefined : formatValue(error.details)],
      ['command', formatValue(command)],
    ]),
  )
}

interface LetterAction {
  readonly done: string
  /**
   * Whether the action skips a letter whose event a machine has ignored as a double click. Such a letter is acted on
   * only when the user names it alone.
   */
  readonly skipsDoubleClicks?: true
  apply(api: Api, id: string, reason: string | undefined): Promise<ReceiptReply | SendReply>
}

type LetterActionFlags = SourceFlags &
  Filter & { readonly reason?: string; readonly all?: boolean; readonly seen?: string }

function actionSubcommand(name: string, description: string, how: LetterAction): Command {
  const command: Command = new Command(name)
    .description(description)
    .argument('[ids...]', "the ids of the letters, as 'dead list' shows them")
    .option('--all', 'all letters')
    .addOption(seenOption('dead list'))
    .action(async (ids: readonly string[], flags: LetterActionFlags) => {
      const { all, seen, type, event, error, since, before } = flags
      const isFiltered = [all, seen, type, event, error, since, before].some(filter => filter !== undefined)
      // Exactly one of the two must be given: filters or ids.
      if (isFiltered === ids.length > 0)
        command.error(
          'error: expected either ids of letters, or --all, --seen, --type, --event, --error, --since or --before',
        )
      await withApi({ ...flags, isBulk: true }, async api => {
        if (isFiltered) await applyToMatching(api, flags, how)
        else await applyToNamed(api, ids, flags, how)
      })
    })
  return withHelp(withFilter(command), [
    `dead ${name} <id>`,
    `dead ${name} --type order --error TypeError --since 2h`,
  ])
}

async function applyToOne(
  api: Api,
  id: string,
  flags: LetterActionFlags,
  { apply, done }: LetterAction,
): Promise<void> {
  const receipt = await apply(api, id, flags.reason)
  // Only a retry reports `handled`. A `held` command is stored until its actor continues, so it may still be handled.
  const isUnhandled = 'handled' in receipt && !receipt.handled && !receipt.held
  if (isUnhandled) process.exitCode = exitCodes.no
  if (flags.json) printJson({ letter: id, ...receipt })
  else
    printLine(
      `${id} ${done}${isUnhandled ? ', but its actor did not handle it' : ''}: ${receiptText(receipt)}`,
    )
}

async function applyToNamed(
  api: Api,
  ids: readonly string[],
  flags: LetterActionFlags,
  how: LetterAction,
): Promise<void> {
  for (const id of ids) {
    const letter = how.skipsDoubleClicks && ids.length > 1 ? await api.deadLetter({ id }) : undefined
    if (letter?.error.name === DOUBLE_CLICK)
      printFailure(id, new PerdureError('NotHandled', RETRY_ONE_BY_ONE), flags)
    else await applyToOne(api, id, flags, how)
  }
}

function printFailure(id: string, { code, message }: PerdureError, flags: LetterActionFlags): void {
  process.exitCode = exitCodes.no
  if (flags.json) printJson({ letter: id, ok: false, error: { code, message } })
  else printLine(`${id} failed: ${message}`)
}

/**
 * Applies the action to the matching letters. Several actors are served at once, but the letters of one actor and its
 * children go one at a time, so that they keep their order. A letter that fails does not stop the rest.
 */
async function applyToMatching(api: Api, flags: LetterActionFlags, how: LetterAction): Promise<void> {
  // All letters are read first: a retry that fails makes a new letter, which would match again.
  const matching = await Array.fromAsync(lettersOf(api, flags), ({ id, at, address, error }) => ({
    id,
    at,
    address: rootOf(address),
    isSkipped: how.skipsDoubleClicks === true && error.name === DOUBLE_CLICK,
  }))
  const letters = flags.seen === undefined ? matching : seenLetters(matching).shownWith(flags.seen)
  const left = await decideEach(letters, async ({ id, isSkipped }) => {
    try {
      if (isSkipped) throw new PerdureError('NotHandled', RETRY_ONE_BY_ONE)
      await applyToOne(api, id, flags, how)
    } catch (thrown) {
      if (isOfLetter(thrown)) printFailure(id, thrown, flags)
      throw thrown
    }
  })
  const fatalError = left.values().find(error => !isOfLetter(error))
  if (fatalError !== undefined) throw fatalError
  if (!flags.json) printLine(`${letters.length} matched, ${left.size} failed`)
}

/** Returns false for an error that all remaining letters would get too, as from a runtime that cannot be reached. */
function isOfLetter(thrown: unknown): thrown is PerdureError {
  return thrown instanceof PerdureError && (thrown.code !== 'Unavailable' || thrown.actorId !== undefined)
}
