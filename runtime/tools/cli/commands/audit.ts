/** `perdure audit`: who asked for which operation, when and why. */
import { basename, resolve } from 'node:path'
import { Command, Option } from 'commander'
import type { AuditView } from '#actors/contract/audit.ts'
import { WHOLE_RUNTIME } from '#actors/contract/audit.ts'
import { idOf, rootOf } from '#actors/model/address.ts'
import { address, nonEmpty, parseInteger } from '../input/arguments.ts'
import { serversOf } from '../input/cluster-flags.ts'
import { withHelp } from '../input/with-help.ts'
import { printError, printJson, printLine } from '../output/output.ts'
import { formatCaller, formatTime } from '../output/text.ts'
import { pagesOf, type SourceFlags, withApi, withSourceOptions } from '../sources/source.ts'

interface Flags extends SourceFlags {
  readonly by?: string
  readonly limit: number
  readonly erasures?: boolean
}

export function auditCommand(): Command {
  const command = new Command('audit')
    .summary('who asked for which operation, when and why')
    .description(
      'Print the audit log, newest first: operations, and the events of identified callers. Works on a stopped runtime too.',
    )
    .argument('[what]', 'an actor (order/o-1), even an erased one, or a type (order)')
    .option('--by <caller>', 'only what this caller asked for', nonEmpty)
    .option('--limit <n>', 'at most this many records', parseInteger, 50)
    .addOption(
      new Option('--erasures', "print all erasures as JSON, for 'restore --erasures'").implies({
        json: true,
        limit: Number.POSITIVE_INFINITY,
      }),
    )
    .action(audit)
  return withHelp(withSourceOptions(command), [
    'audit',
    'audit order/o-1',
    'audit --by ann --limit 1000 --json',
  ])
}

async function audit(what: string | undefined, flags: Flags): Promise<void> {
  const { by, limit, json } = flags
  const filter = what?.includes('/') ? idOf(rootOf(address(what))) : { type: what }
  let count = 0
  for (const path of await pathsOf(flags))
    await withApi({ ...flags, path }, async api => {
      // One record beyond the limit shows whether there are older ones. With `--erasures` the limit is infinite, so the
      // pages have their default size.
      const page = (last: AuditView | undefined) =>
        api.audit({ ...filter, by, after: last?.id, limit: flags.erasures ? undefined : limit + 1 })
      for await (const record of pagesOf(page, limit + 1)) {
        if (flags.erasures && record.operation !== 'erase') continue
        if (++count > limit) break
        if (json) printJson(record)
        else printLine(auditLine(record))
      }
    })
  if (json) return
  if (count === 0) printLine('no operations are recorded')
  if (count > limit) printLine('there are older records: raise --limit')
}

/** Returns the directories whose audit logs are read. Each shard of a cluster's backup has only its own erasures. */
async function pathsOf(flags: Flags): Promise<readonly string[]> {
  if (!flags.erasures || serversOf(flags) !== undefined) return [flags.path]
  if (/^shard-\d+$/.test(basename(resolve(flags.path))))
    printError(
      'warning: these are the erasures of one shard only: join the lists of all shards, or use --nats or a whole backup',
    )
  const { readClusterManifest } = await import('#runtime/hosts/backup/backup-format.ts')
  const { shardDirectory } = await import('#runtime/hosts/member/shards/shard-directory.ts')
  return (
    readClusterManifest(flags.path)?.shards.map((_, shard) => shardDirectory(shard, flags)) ?? [flags.path]
  )
}

function auditLine({ at, operation, type, address, caller, via, detail, reason }: AuditView): string {
  const subject = address === WHOLE_RUNTIME ? 'the runtime' : (address ?? `${type}/(erased)`)
  const what = [operation, subject, ...(detail === undefined ? [] : [`(${detail})`])]
  const why = reason === undefined ? '' : `: ${reason}`
  return `${formatTime(at)}  ${what.join(' ')} ${formatCaller({ name: caller, via })}${why}`
}
