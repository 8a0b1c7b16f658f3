/** A complete cluster member in this process, on a temporary directory. Both are cleaned up when the test ends. */

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import type { QueueSettings } from '../../actors/contract/queues.js'
import { limitsWith } from '../../actors/limits/limits.js'
import { thisProcess } from '../../runtime/compose.js'
import { mintCommandId } from '../../runtime/core/util/command-id.js'
import { SystemClock } from '../../runtime/core/util/system-clock.js'
import type { ClusterMember } from '../../runtime/hosts/member/cluster-member.js'
import {
  type ClusterSettings,
  createMember,
  type MemberParts,
} from '../../runtime/hosts/member/compose-cluster.js'
import type { AnyDefinition } from '../../runtime/index.js'
import { memberLimits } from './timeouts.js'

export async function runningMember(
  t: Pick<TestContext, 'after'>,
  actors: readonly AnyDefinition[],
  cluster: ClusterSettings,
  queues?: QueueSettings,
  more: Partial<MemberParts> = {},
): Promise<ClusterMember> {
  const path = await mkdtemp(join(tmpdir(), 'perdure-member-'))
  const member = await createMember({
    actors,
    path,
    cluster,
    queues,
    clock: new SystemClock(),
    limits: limitsWith(memberLimits),
    logger: { warn() {}, error() {} },
    about: { perdure: '0.0.1', path, pid: process.pid },
    holder: thisProcess(),
    versionsRequired: false,
    mintId: mintCommandId,
    ...more,
  })
  t.after(async () => {
    await member.stop()
    await rm(path, { recursive: true, maxRetries: 20 })
  })
  return member
}
