/** `perdure format`: shows the format of a data directory or a cluster, and holds it, so that an upgrade of Perdure can be rolled back. */
import { existsSync } from 'node:fs'
import { Argument, Command } from 'commander'
import { UnavailableError } from '#actors/errors/errors.ts'
import { CURRENT_FORMAT, FIRST_FORMAT, OLDEST_WRITTEN_FORMAT } from '#actors/model/formats.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { serversOf } from '../input/cluster-flags.ts'
import { withHelp } from '../input/with-help.ts'
import { formatFields, printError, printJson, printLine, printText } from '../output/output.ts'
import { formatTime } from '../output/text.ts'
import { dataDirectory, type SourceFlags, withClusterAsMember, withSourceOptions } from '../sources/source.ts'

type Action = 'hold' | 'release' | undefined

interface FormatReport {
  readonly written: number
  readonly heldSince: number | undefined
  /** Only for a cluster: the newest format that each member reads. */
  readonly members?: readonly { readonly id: string; readonly format: number }[]
}

export function formatCommand(): Command {
  const command = new Command('format')
    .summary('show or hold the format that a runtime or a cluster writes')
    .description(
      "Show the format of a data directory or a cluster. After 'hold', a newer version of Perdure keeps that format, so you can go back " +
        "to the earlier version. After 'release', a directory gets the newest format when its runtime next starts, and a cluster gets " +
        'the newest that all members read. Works on a stopped runtime too.',
    )
    .addArgument(new Argument('[action]', 'omit it to change nothing').choices(['hold', 'release']))
    .action(format)
  return withHelp(withSourceOptions(command), [
    'format',
    'format hold --path ./data',
    'format release --nats nats://nats-1:4222',
  ])
}

async function format(action: Action, flags: SourceFlags): Promise<void> {
  const isCluster = serversOf(flags) !== undefined
  const report = isCluster ? await clusterFormat(action, flags) : await directoryFormat(action, flags)
  const { written, heldSince, members = [] } = report
  // The hold is stored all the same, since the operator may have placed it early, for a later release.
  if (action === 'hold' && written >= CURRENT_FORMAT)
    printError(
      `warning: the hold comes too late for a rollback to a release that cannot read format ${written}, which is ` +
        'written already. The hold only prevents a later format',
    )
  if (heldSince !== undefined && written < OLDEST_WRITTEN_FORMAT)
    printError(
      `warning: this version of Perdure writes no format before ${OLDEST_WRITTEN_FORMAT}, so its runtimes refuse to ` +
        "start until you run 'perdure format release'",
    )
  if (flags.json) return printJson(report)
  printText(
    formatFields([
      ['writes', `format ${written}`],
      ['held', heldSince === undefined ? 'no' : `since ${formatTime(heldSince)}`],
      ...members.map(({ id, format }) => [`member ${id}`, `reads format ${format}`] as const),
    ]),
  )
  if (!isCluster && heldSince === undefined && written < CURRENT_FORMAT)
    printLine(`the directory gets format ${CURRENT_FORMAT} when a runtime of this version next starts on it`)
}

async function clusterFormat(action: Action, flags: SourceFlags): Promise<FormatReport> {
  const { holdFormat } = await import('#cluster/index.ts')
  const { members, format } = await withClusterAsMember(
    flags,
    async ({ connection, layout, clock, tables }) => {
      const found = await tables()
      if (action === undefined) return found
      const format = await holdFormat({ connection, names: layout.names }, action === 'hold', clock.now())
      if (format === undefined)
        throw new UnavailableError(`the cluster has no format to ${action} yet: start a member first`)
      return { ...found, format }
    },
  )
  return {
    written: format?.written ?? FIRST_FORMAT,
    heldSince: format?.heldSince,
    members: members.map(({ id, format = FIRST_FORMAT }) => ({ id, format })),
  }
}

/** Works on the directory's files alone, since its runtime may be of the previous release. */
async function directoryFormat(action: Action, flags: SourceFlags): Promise<FormatReport> {
  const { assertNotHeldElsewhere, journalFiles } = await import('#journal/index.ts')
  const { readMemberFile, shardsIn } = await import('#runtime/core/shard/directory-mode.ts')
  const { readFormatHold, writeFormatHold } = await import('#runtime/core/shard/format-hold.ts')
  const { openReadOnly } = await import('../sources/offline.ts')
  const path = dataDirectory(flags.path)
  const partOfCluster = () =>
    new UnavailableError(
      `${path} belongs to a cluster, which has one format: name its servers with --nats`,
      undefined,
      false,
    )
  // A member that has just started may have no shard yet.
  const isOfMember = readMemberFile(path) !== undefined || shardsIn(path).length > 0
  if (isOfMember && !existsSync(journalFiles(path).journal)) throw partOfCluster()
  await assertNotHeldElsewhere(path)
  using journal = openReadOnly(path)
  if (journal.logPosition !== undefined) throw partOfCluster()
  if (action === 'hold') writeFormatHold(path, readFormatHold(path, journal) ?? new SystemClock().now())
  if (action === 'release') writeFormatHold(path, undefined)
  return { written: journal.format, heldSince: readFormatHold(path, journal) }
}
