/**
 * A member with default options that runs slow-jobs.ts. It prints a `MemberLine` with its status every 100 ms and for each log message, and reads a `MemberFault` from each
 * line of its input. Arguments: the shared directory, its id, and the servers.
 */
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { getEnvironmentData } from 'node:worker_threads'
import type { ClusterMember } from '#runtime/hosts/member/cluster-member.ts'
import { createRuntime } from '#runtime/index.ts'
import { isSettled } from '../members.ts'
import { slowJobs } from './slow-jobs.ts'

export interface MemberLine {
  /** `among` is the number of members that have shards, and 0 while shards are moving. */
  readonly status?: { readonly among: number; readonly shards: number }
  readonly log?: string
}

export type MemberFault = { readonly blockMs: number } | { readonly skewMs: number }

const [directory, id, ...servers] = process.argv.slice(2) as [string, string, ...string[]]
const print = (line: MemberLine) => void process.stdout.write(`${JSON.stringify(line)}\n`)
const log = (fields: object, message: string) => print({ log: `${message} ${JSON.stringify(fields)}` })

const member = (await createRuntime({
  actors: [slowJobs(directory, id).job],
  path: join(directory, id),
  queues: 'elsewhere',
  cluster: { servers, member: id, replicas: 3 },
  logger: { warn: log, error: log },
})) as ClusterMember

process.once('SIGTERM', () => void member.stop({ graceMs: '20s' }).then(() => process.exit()))
createInterface({ input: process.stdin }).on('line', line => {
  const fault: MemberFault = JSON.parse(line)
  if ('blockMs' in fault) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, fault.blockMs)
  else Atomics.store(getEnvironmentData('skewMs') as Int32Array, 0, fault.skewMs)
})
setInterval(() => {
  const { membership, owned } = member
  const owners = membership.members().filter(({ shards }) => shards.length > 0)
  print({
    status: { among: membership.isValid() && isSettled(member) ? owners.length : 0, shards: owned.length },
  })
}, 100)
