/** `perdure drain`: moves a member's shards to other members, before its machine is stopped. */
import { existsSync, readdirSync } from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { Command } from 'commander'
import { PerdureError } from '#actors/errors/errors.ts'
import type { MemberRow } from '#cluster/index.ts'
import { runningHolder } from '#runtime/api/control/socket-path.ts'
import { type ClusterFlags, withClusterOptions } from '../input/cluster-flags.ts'
import { withHelp } from '../input/with-help.ts'
import { exitCodes } from '../output/exit-codes.ts'
import { printJson, printLine } from '../output/output.ts'
import { dataDirectory, pathOption, withCluster } from '../sources/source.ts'

interface Flags extends ClusterFlags {
  readonly path: string
}

export function drainCommand(): Command {
  const command = new Command('drain')
    .summary("move a member's shards to other members")
    .description(
      'Move all shards of a member to other members, and wait until they have arrived. The member takes no new shards, ' +
        'but runs until it is stopped. A member that is stopped with SIGTERM hands its shards over too, so you usually ' +
        "need no drain. But drain a member that leaves for good if you have set 'limits.memberRestartMsMax', or if the " +
        "checkpoints in NATS lack the histories, as with 'cluster.checkpointHistory' off.",
    )
    .argument('[member]', "as 'perdure members' lists it; default: the one that uses --path")
    .addOption(pathOption())
    .action(drain)
  return withHelp(withClusterOptions(command), ['drain web-1-4711-0a1b2c3d', 'drain --path ./data'])
}

async function drain(named: string | undefined, flags: Flags): Promise<void> {
  const { drainMember } = await import('#runtime/hosts/member/api/member-replies.ts')
  const result = await withCluster(flags, async cluster => {
    const { members } = await cluster.tables()
    const member = selectedMember(named, members, flags)
    // One request waits only for a limited time. It is repeated for as long as other members are fetching histories
    // from this one, which `fetched` lists by shard.
    for (;;) {
      const result = await drainMember(cluster, member)
      if (result.drained || !result.fetched?.length) return { member, ...result }
      if (!flags.json)
        printLine(`waiting for the histories of shards ${result.fetched.join(', ')} to be copied`)
    }
  })
  // `histories` are the shards whose history has yet to reach their owner and standby. `lastCopies` are those among
  // them whose history no other member has.
  const { member, drained, histories = [], lastCopies = [] } = result
  if (!drained) process.exitCode = exitCodes.no
  if (flags.json) return printJson({ member, drained, ...(histories.length > 0 && { histories }) })
  if (lastCopies.length > 0)
    return printLine(
      `${member} takes no new shards, but no other member has the histories of shards ${lastCopies.join(', ')}: keep its directory, and repeat the command when another member can take them`,
    )
  if (histories.length > 0)
    return printLine(
      `${member} takes no new shards, but the histories of shards ${histories.join(', ')} have not reached their owner and standby yet: repeat the command`,
    )
  printLine(
    drained
      ? `${member} owns no shards any more, and accepts no new ones`
      : `${member} takes no new shards, but still owns some that no other member has taken over: 'perdure shards' lists them`,
  )
}

/**
 * Returns the id of the named member, or else of the member on this machine that uses `--path`.
 * @throws PerdureError `NotFound`
 */
function selectedMember(named: string | undefined, members: readonly MemberRow[], { path }: Flags): string {
  const known = members.map(({ id }) => id).join(', ') || 'none'
  if (named !== undefined) {
    if (members.some(({ id }) => id === named)) return named
    throw new PerdureError('NotFound', `no member '${named}': expected one of ${known}`)
  }
  const pid = holderPid(dataDirectory(path))
  const here = members.find(member => member.host === hostname() && member.pid === pid)
  if (here !== undefined) return here.id
  throw new PerdureError(
    'NotFound',
    `no member on this machine uses ${path}: name one of ${known}, or pass its data directory with --path`,
  )
}

/** Process id of the member that uses the shard directories there. */
function holderPid(path: string): number | undefined {
  if (!existsSync(path)) return undefined
  const shards = readdirSync(path).filter(name => /^shard-\d+$/.test(name))
  return shards.map(name => runningHolder(join(path, name))?.pid).find(pid => pid !== undefined)
}
