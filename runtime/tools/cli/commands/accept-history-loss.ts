/** `perdure accept-history-loss`: gives up the histories that no running member has. */
import { Command } from 'commander'
import { limits } from '#actors/limits/limits.ts'
import { type ClusterFlags, withClusterOptions } from '../input/cluster-flags.ts'
import { withHelp } from '../input/with-help.ts'
import { printJson, printLine } from '../output/output.ts'
import { withClusterAsMember } from '../sources/source.ts'

export function acceptHistoryLossCommand(): Command {
  const command = new Command('accept-history-loss')
    .summary('accept that histories of shards are lost')
    .description(
      "Accept that no running member has the beginning of some shards' histories, so that it is no longer a problem. " +
        'Their logs are then purged again, after which a stopped member cannot bring them back. A further loss is reported again.',
    )
    .action(accept)
  return withHelp(withClusterOptions(command), ['accept-history-loss --nats nats://nats-1:4222'])
}

async function accept(flags: ClusterFlags): Promise<void> {
  const { readCheckpoints } = await import('#cluster/index.ts')
  const { copiesOf } = await import('#runtime/hosts/member/api/member-replies.ts')
  const { acceptHistoryLoss } = await import('#runtime/hosts/member/doctor/history-findings.ts')
  const accepted = await withClusterAsMember(flags, async cluster => {
    const members = (await cluster.tables()).members.map(({ id }) => id)
    const rows = await readCheckpoints({ ...cluster, limits })
    return acceptHistoryLoss(cluster, rows, await copiesOf(cluster, members))
  })
  if (flags.json) return printJson({ accepted })
  if (accepted.length === 0) printLine('there is no loss to accept')
  for (const { shard, from } of accepted)
    printLine(`accepted: the history of shard ${shard} begins at position ${from}`)
}
