/** Formats the result of the demo on a cluster, as text and as JSON. */
import { byState, count, ordersTable } from '../report.ts'
import { type ClusterDemoResult, isClusterFaultless } from './cluster-demo.ts'
import type { Owners } from './takeovers.ts'

/** The object that `--json` prints. */
export function clusterDemoJson(result: ClusterDemoResult) {
  const { members, orders, commands, kills, seconds, longestPauseMs, states, lost, surplus, ledger, money } =
    result
  return {
    members,
    orders,
    commands,
    kills,
    byState: byState(states),
    ordersPerSecond: Math.round((orders / Math.max(seconds, 0.001)) * 10) / 10,
    longestPauseMs,
    lost,
    surplus,
    charges: ledger.charges,
    duplicateCharges: ledger.duplicateCharges,
    refunds: ledger.refunds,
    misplaced: money.misplaced,
    isFaultless: isClusterFaultless(result),
  }
}

/** @param inColour true only for a terminal. */
export function clusterDemoTable(result: ClusterDemoResult, inColour: boolean): string {
  const { members, orders, commands, kills, seconds, longestPauseMs, lost, surplus, ledger, money } = result
  const rows: [string, string][] = [
    ['commands', count(commands)],
    ['time', `${seconds.toFixed(1)} s`],
    ['members', count(members)],
    ['members killed (kill -9)', kills === 1 ? 'once' : `${kills} times`],
    ['longest pause of all orders together', `${count(longestPauseMs)} ms`],
    ['acknowledged commands lost', count(lost)],
    ['commands applied twice', count(surplus)],
    ['charges', count(ledger.charges)],
    ['  charged twice', count(ledger.duplicateCharges)],
    ['  given back', count(ledger.refunds)],
    ['payments not where the state says', count(money.misplaced)],
  ]
  return [...shardLines(result), ordersTable(orders, result.states, rows, inColour)].join('\n')
}

function shardLines({ owners, takeovers }: ClusterDemoResult): string[] {
  return [
    'shards at the start',
    ...byOwner([...owners.keys()], owners, 'had'),
    ...takeovers.flatMap(({ killed, before, after }) => {
      const shards = [...before.keys()].filter(shard => before[shard] === killed)
      return [
        `${killed} was killed with ${shards.join(', ') || 'no shard'}`,
        ...byOwner(shards, after, 'took'),
      ]
    }),
  ]
}

function byOwner(shards: readonly number[], owners: Owners, verb: string): string[] {
  return [...new Set(shards.map(shard => owners[shard]))]
    .sort()
    .map(
      owner => `  ${owner ?? 'nobody'} ${verb} ${shards.filter(shard => owners[shard] === owner).join(', ')}`,
    )
}
