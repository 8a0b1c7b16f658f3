/** `perdure mentions`: lists the actors that store a text. */
import { Command } from 'commander'
import type { MentionHit, MentionPage } from '#actors/contract/mentions.ts'
import { PerdureError } from '#actors/errors/errors.ts'
import { collectMentions, type Mentions } from '#runtime/api/client/mentions.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { withHelp } from '../input/with-help.ts'
import { exitCodes } from '../output/exit-codes.ts'
import { printError, printJson, printLine } from '../output/output.ts'
import { withProgress } from '../output/progress.ts'
import { type SourceFlags, withSourceOptions } from '../sources/source.ts'

export function mentionsCommand(): Command {
  const command = new Command('mentions')
    .summary('list the actors that store a text, such as an email address')
    .description(
      'Search all stored data for texts, without an index or definitions. It also works on a stopped runtime and on a ' +
        'backup, and erases nothing. Exits with 1 if nothing is found, and with 3 if something could not be read.',
    )
    .argument('<text...>', 'what to search for, in any letter case')
    .action(mentions)
  return withHelp(withSourceOptions(command), [
    'mentions ann@example.com cus_4711',
    'mentions ann@example.com --path /var/backups/orders-1 --json',
  ])
}

async function mentions(texts: string[], flags: SourceFlags): Promise<void> {
  const { withMentionPages } = await import('../sources/mention-pages.ts')
  const clock = new SystemClock()
  const found = await withProgress({ clock }, onProgress => {
    async function* counted(pages: AsyncIterable<MentionPage>): AsyncGenerator<MentionPage> {
      let rows = 0
      for await (const page of pages) {
        rows += page.rows
        onProgress('rows searched', rows)
        yield page
      }
    }
    return withMentionPages(flags, texts, clock, pages => collectMentions(counted(pages)))
  }).catch((error: unknown) => {
    // With `--json`, the error itself is printed with its details.
    if (error instanceof PerdureError && error.details?.unread !== undefined && !flags.json) {
      print(error.details as unknown as Mentions)
      for (const part of error.details.unread as string[]) printError(`not read: ${part}`)
    }
    throw error
  })
  if (flags.json) printJson(found)
  else print(found)
  if (found.actors.length === 0 && found.otherHits.length === 0) process.exitCode = exitCodes.no
}

function print({ actors, otherHits, acceptedLosses, notSearched }: Mentions): void {
  for (const hit of [...actors.flatMap(actor => actor.hits), ...otherHits])
    printLine([hit.address ?? '(no actor)', hit.place, hit.field, matchText(hit)].join('  '))
  printError(`actors found: ${actors.length}`)
  for (const loss of acceptedLosses) printError(`not searched, since its loss was accepted: ${loss}`)
  printError(`not searched: ${notSearched.join('; ')}`)
}

function matchText({ text, isWhole, isExact }: MentionHit): string {
  if (!isWhole) return `contains ${text}`
  return isExact ? `is ${text}` : `is ${text} in another letter case`
}
