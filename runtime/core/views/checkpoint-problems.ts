/** Describes the problems of a cluster's checkpoints, for errors, the command line and the console. */

import type { CheckpointProblem } from '#actors/contract/problems.ts'

const REMEDY_OF = {
  off: 'turn cluster.checkpointHistory (--checkpoint-history) on, or give the members persistent disks',
  earlierFormat:
    "upgrade all members, and end a hold with 'perdure format release'. Until then, replace one member at a time",
  pending: 'replace one member at a time until the next checkpoints are stored',
}

/** Returns one sentence for all shards that have the same problem. */
export function checkpointProblemTexts(problems: readonly CheckpointProblem[]): string[] {
  const groups = Map.groupBy(problems, ({ cause, holdsPurge }) => `${cause} ${holdsPurge}`)
  return [...groups.values()].map(textOf)
}

function textOf(problems: readonly CheckpointProblem[]): string {
  const { cause, holdsPurge, reason } = problems[0]!
  const shards = `${problems.length === 1 ? 'shard' : 'shards'} ${problems.map(({ shard }) => shard).join(', ')}`
  const effect = holdsPurge ? 'the log is not purged' : "only the members' directories have the history"
  if (cause === 'failed')
    return `no checkpoint with the history of ${shards} can be made, so ${effect}: ${reason}`
  if (cause !== 'noRoom')
    return `the checkpoints of ${shards} lack the history, which is lost if the members' directories vanish together: ${REMEDY_OF[cause]}`
  const needs = problems.map(({ neededBytes = 0 }) => neededBytes)
  // A shard that has yet to store its history names the room for all shards.
  const bytes = holdsPurge ? needs.reduce((sum, need) => sum + need, 0) : Math.max(...needs)
  return (
    `the next checkpoints of ${shards} do not fit into NATS, so ${effect}. They need at least ${bytes.toLocaleString('en')} ` +
    "free bytes in each replica: raise the max_bytes of the checkpoints' stream, the account's max_file or the " +
    "servers' space. If the history outgrows NATS, set cluster.checkpointHistory to false (--no-checkpoint-history)"
  )
}
