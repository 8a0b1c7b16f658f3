/**
 * `perdure members`: the members of a cluster.
 */
import { Command } from 'commander'
import type { MemberRow } from '../../../cluster/index.js'
import { type ClusterFlags, withClusterOptions } from '../input/cluster-flags.js'
import { withHelp } from '../input/with-help.js'
import { printJson, printLine, printTable } from '../output/output.js'
import { formatTime } from '../output/text.js'

interface Flags extends ClusterFlags {
  readonly json?: boolean
}

export function membersCommand(): Command {
  const command = new Command('members')
    .summary('the members of a cluster')
    .description(
      'List the members of a cluster: the last heartbeat of each, whether it takes shards, and for how many it is owner ' +
        'and standby. Read from NATS, so members that do not reply are listed too.',
    )
    .action(members)
  return withHelp(withClusterOptions(command), [
    'members --nats nats://nats-1:4222,nats://nats-2:4222',
    'members --json | jq -r .id',
  ])
}

async function members(flags: Flags): Promise<void> {
  const { withCluster } = await import('../sources/cluster.js')
  const { members: rows } = await withCluster(flags, cluster => cluster.tables())
  if (flags.json) return rows.forEach(printJson)
  if (rows.length === 0) return printLine('no members')
  printTable(
    ['member', 'state', 'owns', 'standby', 'heartbeat ms ago', 'since', 'host', 'pid', 'versions'],
    rows.map(one => [
      one.id,
      stateOf(one),
      one.owns.length,
      one.standsBy.length,
      one.silentMs,
      formatTime(one.since),
      one.host,
      String(one.pid),
      Object.entries(one.versions)
        .map(([type, version]) => `${type}@${version}`)
        .join(' '),
    ]),
    [2, 3, 4],
  )
}

function stateOf({ draining, skewed, isOutdated }: MemberRow): string {
  if (skewed) return 'clock skew'
  if (isOutdated) return 'version too old'
  return draining ? 'draining' : 'takes shards'
}
