/** `perdure history`: the entries of an actor, optionally with new ones as they are committed. */
import { Command, Option } from 'commander'
import type { Api } from '#actors/contract/contract.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import type { Address } from '#actors/model/address.ts'
import type { JournalEntry } from '#actors/model/commit.ts'
import { address, parseInteger } from '../input/arguments.ts'
import { withHelp } from '../input/with-help.ts'
import { entryLine, entryLineHead } from '../output/history.ts'
import { interruptible } from '../output/interruption.ts'
import { printJson, printLine, terminalColumns } from '../output/output.ts'
import { pagesOf, type SourceFlags, withApi, withSourceOptions } from '../sources/source.ts'

interface Flags extends SourceFlags {
  readonly after: number
  readonly limit?: number
  readonly last?: number
  readonly follow?: boolean
}

export function historyCommand(): Command {
  const command = new Command('history')
    .summary('what happened to an actor')
    .description('Show every command of an actor and its result. Works on a stopped runtime too.')
    .argument('<actor>', 'TYPE/KEY, or TYPE/KEY/CHILD for a child', address)
    .option('--after <seq>', 'only entries after this one', parseInteger, 0)
    .option('--limit <n>', 'maximum number to show', parseInteger)
    .addOption(new Option('--last <n>', 'only the newest entries').argParser(parseInteger).conflicts('limit'))
    .addOption(new Option('-f, --follow', 'also show new entries, until interrupted').conflicts('limit'))
    .action(history)
  return withHelp(withSourceOptions(command), [
    'history order/o-1',
    'history order/o-1 --last 20 --follow',
    'history order/o-1 --json | jq .outcome',
  ])
}

async function history(actor: Address, flags: Flags): Promise<void> {
  const print = (entry: JournalEntry) =>
    flags.json ? printJson(entry) : printLine(entryLine(entry, terminalColumns()))
  await interruptible(signal =>
    withApi(flags, async api => {
      // `last` is the number of the entry after which printing continues. It advances with each printed entry, whereas
      // `flags.last` is a count.
      let last =
        flags.last === undefined
          ? flags.after
          : Math.max(flags.after, (await lastSeq(api, actor)) - flags.last)
      const first = await api.history({ address: actor, after: last, limit: 1 })
      if (first.length === 0 && !flags.follow) await assertExists(api, actor)
      if (!flags.json && (first[0]?.seq ?? 0) > last + 1)
        printLine(`entries before ${first[0]!.seq} are no longer kept`)
      if (!flags.json) printLine(entryLineHead(terminalColumns()))
      const past = (limit?: number) =>
        pagesOf<JournalEntry>(entry => api.history({ address: actor, after: entry?.seq ?? last }), limit)
      for await (const entry of past(flags.limit)) {
        print(entry)
        last = entry.seq
      }
      if (!flags.follow) return
      // A change only tells that there are new entries, which are then read from the history.
      for await (const state of api.changes({ address: actor, after: last, signal })) {
        if (state.seq <= last) continue
        for await (const entry of past()) {
          print(entry)
          last = entry.seq
        }
      }
    }),
  )
}

async function lastSeq(api: Api, address: Address): Promise<number> {
  return (await api.history({ address, last: 1 })).at(-1)?.seq ?? 0
}

async function assertExists(api: Api, actor: Address): Promise<void> {
  if ((await api.get({ address: actor })) !== undefined) return
  throw new PerdureError(
    'NotFound',
    `${actor} was never started: 'perdure list' shows the actors that exist`,
    {
      actorId: actor,
    },
  )
}
