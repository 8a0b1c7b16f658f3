/**
 * Starts the members of cluster tests. They have the users' `leaseMs`, `memberAwayMsMax`, `leaveMsMax`, `handOverMsMax` and `clusterAckMs`:
 * if a busy machine breaks a test with these, it would harm a user too. These are the only reasons for a longer one:
 *
 * - `leaveMsMax` (`UNTIL_DRAINED`): the test needs a drain to be complete. A user's `drain` reports that it is not, and can be repeated.
 *   A stop hands the remaining shards over in order nevertheless, and goes on sending histories that no other member has.
 * - `clusterAckMs` (`inspectionLimits`): the test makes each request once, or counts messages. For a user a late reply means a repetition
 *   under the same id, or a retryable error.
 * - `leaseMs`: the test shows that something does not wait for a lease, counts work that heartbeats or an overdue lease would add to, or
 *   asserts that a lease is valid at all times. For a user an overdue lease is only a pause. A member of an earlier release ends its shards then,
 *   so its cluster has a long lease too.
 * - `leaseMs` of a worker or a consumer: the test counts deliveries. For a user a longer stall means a repetition under the same idempotency key.
 */
import { limitsWith } from '#actors/limits/limits.ts'
import { thisProcess } from '#runtime/compose.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { createMember, type MemberParts } from '#runtime/hosts/member/compose-cluster.ts'
import { createRuntime, type Runtime, type RuntimeOptions } from '#runtime/index.ts'
import { TIMEOUT_MS, testLimits } from './timeouts.ts'
import { until } from './until.ts'

export const UNTIL_DRAINED = { leaveMsMax: TIMEOUT_MS }

/** Resolves once it has joined. For tests of how its shards start, or fail to. Its HTTP API is open. */
export async function joinMember(options: RuntimeOptions): Promise<ClusterMember> {
  return (await createRuntime({
    authorize: () => true,
    ...options,
    limits: { ...testLimits, ...options.limits },
  })) as ClusterMember
}

/** Like `joinMember`, for tests that replace a part which no option sets. */
export async function joinWithParts(
  parts: Pick<MemberParts, 'actors' | 'path' | 'cluster'> & Partial<MemberParts>,
): Promise<ClusterMember> {
  const member = await createMember({
    clock: new SystemClock(),
    limits: limitsWith(testLimits),
    logger: { warn() {}, error() {} },
    about: { perdure: '0.0.1', path: parts.path, pid: process.pid },
    holder: thisProcess(),
    versionsRequired: false,
    mintId: mintCommandId,
    ...parts,
  })
  member.access = { authorize: () => true }
  return member
}

/** Resolves once the shards of its cluster have settled. Without `cluster` it starts an embedded runtime, for tests that run on both. */
export async function startRuntime(options: RuntimeOptions): Promise<Runtime> {
  const member = await joinMember(options)
  if (options.cluster !== undefined) await untilSettled(member)
  return member
}

/** Resolves once these are all the members, their shards have settled, and they have agreed on a format. */
export async function owningAll(...members: ClusterMember[]): Promise<void> {
  const knowsAll = ({ membership }: ClusterMember) =>
    membership.format >= 5 && membership.members().length === members.length
  await until(
    () => (members.every(knowsAll) && members.every(isSettled)) || undefined,
    () => members.map(describeShards).join('\n'),
  )
}

/** Resolves once the shards have settled, as far as this member knows. */
export async function untilSettled(member: ClusterMember): Promise<void> {
  await until(
    () => isSettled(member) || undefined,
    () => describeShards(member),
  )
}

function describeShards({ membership, owned, shardCount }: ClusterMember): string {
  const shards = Array.from({ length: shardCount }, (_, shard) => {
    return `shard ${shard} is owned by ${membership.owner(shard)?.member} and assigned to ${membership.assignedTo(shard)[0]}`
  })
  const members = membership.members().map(({ id }) => id)
  return `${membership.id} runs [${owned}] in format ${membership.format}, and knows [${members}]: ${shards.join('; ')}`
}

/** Whether, as far as this member knows, each shard is owned by the member that should have it, and its own shards run. */
export function isSettled({ membership, owned, shardCount }: ClusterMember): boolean {
  return Array.from({ length: shardCount }).every((_, shard) => {
    const owner = membership.owner(shard)?.member
    return (
      owner !== undefined &&
      owner === membership.assignedTo(shard)[0] &&
      owned.includes(shard) === (owner === membership.id)
    )
  })
}
