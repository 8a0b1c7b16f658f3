/** `perdure members`: the members of a cluster. */
import { Command } from 'commander'
import type { MemberRow } from '#cluster/index.ts'
import { type ClusterFlags, withClusterOptions } from '../input/cluster-flags.ts'
import { withHelp } from '../input/with-help.ts'
import { printJson, printLine, printTable } from '../output/output.ts'
import { formatTime } from '../output/text.ts'
import { withCluster } from '../sources/source.ts'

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

async function members(flags: ClusterFlags): Promise<void> {
  const { members: rows } = await withCluster(flags, cluster => cluster.tables())
  if (flags.json) return rows.forEach(printJson)
  if (rows.length === 0) return printLine('no members')
  printTable(
    rows,
    {
      member: member => member.id,
      state: stateOf,
      owns: member => member.owns.length,
      standby: member => member.standsBy.length,
      'heartbeat ms ago': member => member.silentMs,
      since: member => formatTime(member.since),
      host: ({ host, zone }) => (zone === undefined ? host : `${host} (zone ${zone})`),
      pid: member => String(member.pid),
      versions: member =>
        Object.entries(member.versions)
          .map(pair => pair.join('@'))
          .join(' '),
    },
    ['owns', 'standby', 'heartbeat ms ago'],
  )
}

function stateOf({ draining, skewed, isOutdated }: MemberRow): string {
  if (skewed) return 'clock skew'
  if (isOutdated) return 'version too old'
  return draining ? 'draining' : 'takes shards'
}
