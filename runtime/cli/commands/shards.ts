/**
 * `perdure shards`: the members that have each shard, and how far the copies are.
 */
import { Command } from 'commander'
import { type ClusterFlags, withClusterOptions } from '../input/cluster-flags.js'
import { withHelp } from '../input/with-help.js'
import { printJson, printTable } from '../output/output.js'

interface Flags extends ClusterFlags {
  readonly json?: boolean
}

export function shardsCommand(): Command {
  const command = new Command('shards')
    .summary('the shards of a cluster and their owners')
    .description(
      'List the shards of a cluster: owner, standby, the position of the owner, how many entries the standby is behind, ' +
        'waiting commands, epoch, the last message of each shard in the log, the position of its newest checkpoint, and the ' +
        'position up to which the log was deleted. Positions and lags come from the members and are empty when a member ' +
        'does not reply.',
    )
    .action(shards)
  return withHelp(withClusterOptions(command), [
    'shards --nats nats://nats-1:4222',
    `shards --json | jq -r 'select(.owner == null) | .shard'`,
  ])
}

async function shards(flags: Flags): Promise<void> {
  const [{ withCluster }, { shardReports }] = await Promise.all([
    import('../sources/cluster.js'),
    import('../sources/shard-reports.js'),
  ])
  const reports = await withCluster(flags, shardReports)
  if (flags.json) return reports.forEach(printJson)
  printTable(
    [
      'shard',
      'owner',
      'standby',
      'position',
      'lag',
      'waiting',
      'epoch',
      'log',
      'sequence',
      'checkpoint',
      'floor',
      'trouble',
    ],
    reports.map(one => [
      one.shard,
      one.owner ?? '-',
      one.standby ?? '-',
      one.position,
      one.lag,
      one.waiting,
      one.epoch,
      one.incarnation,
      one.sequence,
      one.image,
      one.floor,
      one.trouble,
    ]),
    [0, 3, 4, 5, 6, 7, 8, 9, 10],
  )
}
