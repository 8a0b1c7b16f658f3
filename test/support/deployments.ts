/** Members of one cluster in this process, each with the definitions that a test gives it. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import type { Limits } from '#actors/limits/limits.ts'
import { shardOf } from '#cluster/index.ts'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import type { AnyDefinition, RuntimeOptions } from '#runtime/index.ts'
import { joinMember } from './members.ts'
import { serverFor } from './nats/nats-fixture.ts'

const SHARDS = 4

/** Returns a function that starts the member of that name, on the directory of that name. */
export async function deployments(t: TestContext, limits: Partial<Limits> = {}) {
  const members: ClusterMember[] = []
  const root = await mkdtemp(join(tmpdir(), 'perdure-deploy-'))
  t.after(async () => {
    await Promise.all(members.map(member => member.stop()))
    await rm(root, { recursive: true, force: true, maxRetries: 20 })
  })
  const { url } = await serverFor(t)
  const deploy = async (
    name: string,
    actors: readonly AnyDefinition[],
    {
      hasId = true,
      isEmpty = false,
      own = {} as Partial<Limits>,
      options = {} as Partial<RuntimeOptions>,
    } = {},
  ) => {
    if (isEmpty) await rm(join(root, name), { recursive: true, maxRetries: 20 })
    const member = await joinMember({
      actors,
      path: join(root, name),
      cluster: { servers: url, shards: SHARDS, ...(hasId && { member: name }) },
      control: false,
      metrics: true,
      limits: { ...limits, ...own },
      logger: { warn() {}, error() {} },
      ...options,
    })
    members.push(member)
    return member
  }
  return Object.assign(deploy, { url })
}

/** A key for which that member owns the actor. */
export function keyOn(member: ClusterMember, type: string, prefix = 'k'): string {
  assert.notEqual(member.owned.length, 0, 'the member owns no shard')
  for (let index = 0; ; index++)
    if (member.owned.includes(shardOf(`${type}/${prefix}${index}`, SHARDS))) return `${prefix}${index}`
}

export { owningAll } from './members.ts'
