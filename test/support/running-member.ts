/** A complete cluster member in this process, on a temporary directory. Both are cleaned up when the test ends. */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import type { QueueSettings } from '#actors/contract/queues.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import type { ClusterSettings, MemberParts } from '#runtime/hosts/member/compose-cluster.ts'
import type { AnyDefinition } from '#runtime/index.ts'
import { joinWithParts, untilSettled } from './members.ts'

/** Resolves once the shards of its cluster have settled. */
export async function runningMember(
  t: Pick<TestContext, 'after'>,
  actors: readonly AnyDefinition[],
  cluster: ClusterSettings,
  queues?: QueueSettings,
  more: Partial<MemberParts> = {},
): Promise<ClusterMember> {
  const path = await mkdtemp(join(tmpdir(), 'perdure-member-'))
  const member = await joinWithParts({ actors, path, cluster, queues, ...more })
  t.after(async () => {
    await member.stop()
    await rm(path, { recursive: true, maxRetries: 20 })
  })
  await untilSettled(member)
  return member
}
