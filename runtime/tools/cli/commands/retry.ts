/** `perdure retry`: continues one retrying, suspended or failed actor. Also has what the retries of many actors share. */
import { Command, Option } from 'commander'
import type { RetrySummary } from '#actors/contract/retry-summary.ts'
import type { Address } from '#actors/model/address.ts'
import type { BatchOperation } from '#actors/model/command.ts'
import { address, nonEmpty } from '../input/arguments.ts'
import { seenHint } from '../input/seen-set.ts'
import { withHelp } from '../input/with-help.ts'
import { exitCodes } from '../output/exit-codes.ts'
import { fields, printJson, printLine, printTable } from '../output/output.ts'
import { printSettleCommand } from '../output/text.ts'
import { reasonOption, type SourceFlags, withApi, withSourceOptions } from '../sources/source.ts'

export interface RetryFlags extends SourceFlags {
  readonly harmless?: readonly string[]
}

export function retryCommand(): Command {
  const command = new Command('retry')
    .summary('continue a retrying, suspended or failed actor')
    .description(
      'Retry an actor and its children now. Failed activities begin their next attempt, a suspended actor handles its command again, ' +
        'and a failed actor resumes where it failed, under the same idempotency keys. Exits with 1 if there is nothing to retry.',
    )
    .argument('<actor>', 'TYPE/KEY, or TYPE/KEY/CHILD for a child', address)
    .addOption(harmlessOption())
    .addOption(reasonOption())
    .action(retry)
  return withHelp(withSourceOptions(command), ['retry order/o-1', 'retry order/o-1 --harmless markFailed'])
}

async function retry(actor: Address, flags: RetryFlags & { readonly reason?: string }): Promise<void> {
  const request = { address: actor, reason: flags.reason }
  await withApi(flags, async api => {
    // A plain retry continues a retrying or suspended actor. If the actor or one of its compensations has failed, the
    // reply has `hasFailed`, and a second request with `resume` is needed.
    const first = await api.retry(request)
    const resumed = first.hasFailed === true
    const { begun } = resumed
      ? await api.retry({ ...request, resume: true, harmless: flags.harmless })
      : first
    if (begun === 0) process.exitCode = exitCodes.no
    if (flags.json) return printJson({ begun, resumed })
    const why = await api.why({ address: actor })
    if (begun > 0) printLine(`${actor} is ${resumed ? 'resumed' : 'retried'}`)
    else printLine(`${actor} has nothing to retry: ${why?.sentence ?? 'it was deleted'}`)
    if (why?.kind === 'pausedCall') printSettleCommand(why)
  })
}

export function harmlessOption(): Option {
  return new Option(
    '--harmless <step>',
    'resume although this step ran after the failure; repeat it for several',
  ).argParser((name, before: readonly string[] = []) => [...before, nonEmpty(name)])
}

export function retryOperation({ harmless }: RetryFlags): BatchOperation {
  return { retry: harmless === undefined ? true : { harmless } }
}

export function printRetrySummary(
  { resumed, left, reasons, published, steps }: RetrySummary,
  seen: string,
  flags: SourceFlags,
): void {
  if (flags.json)
    return printJson({ resumed, left, reasons, published: Object.fromEntries(published), steps, seen })
  printLine(`${resumed} would be resumed, ${left} left`)
  for (const [type, count] of published)
    printLine(`${count} published '${type}' after the failure: check that no consumer has compensated for it`)
  if (left > 0) printTable(reasons, { left: row => row.count, ...fields('example', 'reason') }, ['left'])
  for (const name of steps) printLine(`if '${name}' undid nothing and may run again, name it with --harmless`)
  if (resumed + left > 0) printLine(seenHint(seen))
}
