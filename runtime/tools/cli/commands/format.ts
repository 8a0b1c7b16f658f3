/** `perdure format`: shows the format that a cluster writes, and holds it, so that an upgrade of Perdure can be rolled back. */
import { Argument, Command } from 'commander'
import { UnavailableError } from '#actors/errors/errors.js'
import { CURRENT_FORMAT, FIRST_FORMAT } from '#actors/model/formats.js'
import { type ClusterFlags, withClusterOptions } from '../input/cluster-flags.js'
import { withHelp } from '../input/with-help.js'
import { formatFields, printError, printJson, printText } from '../output/output.js'
import { formatTime } from '../output/text.js'
import { withClusterAsMember } from '../sources/source.js'

export function formatCommand(): Command {
  const command = new Command('format')
    .summary('show or hold the format that a cluster writes')
    .description(
      "Show the format that a cluster writes, and those that its members read. After 'hold' it keeps that format also when all members " +
        "are upgraded, so they can go back to the earlier version of Perdure. 'release' lets it move to the newest that all members read.",
    )
    .addArgument(new Argument('[action]', 'omit it to change nothing').choices(['hold', 'release']))
    .action(format)
  return withHelp(withClusterOptions(command), [
    'format',
    'format hold --nats nats://nats-1:4222',
    'format release',
  ])
}

async function format(action: 'hold' | 'release' | undefined, flags: ClusterFlags): Promise<void> {
  const { holdFormat } = await import('#cluster/index.js')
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
  const { written = FIRST_FORMAT, heldSince, at } = format ?? {}
  if (action === 'hold' && written >= CURRENT_FORMAT) warnOfLateHold(written, at)
  const reads = members.map(({ id, format = FIRST_FORMAT }) => ({ id, format }))
  if (flags.json) return printJson({ written, heldSince, members: reads })
  printText(
    formatFields([
      ['writes', `format ${written}`],
      ['held', heldSince === undefined ? 'no' : `since ${formatTime(heldSince)}`],
      ...reads.map(({ id, format }) => [`member ${id}`, `reads format ${format}`] as const),
    ]),
  )
}

/** The hold is stored all the same, since the operator may have placed it early, for a later release. */
function warnOfLateHold(written: number, raisedAt: number | undefined): void {
  const since = raisedAt === undefined ? '' : ` since ${formatTime(raisedAt)}`
  printError(
    `warning: the hold comes too late for a rollback to a release that cannot read format ${written}: the cluster ` +
      `has written that format${since}. The hold only keeps the cluster from moving to a later format`,
  )
}
