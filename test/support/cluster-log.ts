/** Helpers for tests of the commit log: connections, the stream layout, and members that write and read the log. */
import { createHash } from 'node:crypto'
import type { TestContext } from 'node:test'
import type { JetStreamManager } from '@nats-io/jetstream'
import { type Limits, limitsWith } from '#actors/limits/limits.ts'
import type { Commit } from '#actors/model/commit.ts'
import { type ClusterConnection, connectCluster } from '#cluster/connection/connection.ts'
import { ClusterCommitLog } from '#cluster/log/commit-log.ts'
import type { CommitForm } from '#cluster/log/commit-messages.ts'
import type { ClusterShape } from '#cluster/streams/setup.ts'
import type { ClusterLayout } from '#cluster/streams/stream-plans.ts'
import { commitForm } from '#journal/segment/commit-bytes.ts'
import { waitForStreams } from '#runtime/api/nats/connect-cluster.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { CommitMaker } from './journal-commits.ts'
import { managerOf } from './nats/nats-fixture.ts'
import { inspectionLimits, testLimits } from './timeouts.ts'

type Ends = Pick<TestContext, 'after'>

export const form: CommitForm = commitForm

export interface LogMember {
  readonly connection: ClusterConnection
  readonly layout: ClusterLayout
  readonly form: CommitForm
  readonly clock: SystemClock
  readonly limits: Limits
  readonly member: string
  readonly log: ClusterCommitLog
  /** For the test to inspect the streams. */
  readonly jsm: JetStreamManager
}

/** A connection for the test to inspect the server. By default its timeouts are long enough for every answer. */
export async function connectionFor(
  t: Ends,
  servers: string | string[],
  label = 'test',
  limits: Partial<Limits> = inspectionLimits,
): Promise<ClusterConnection> {
  const connection = await connectCluster({ servers }, label, limitsWith(limits))
  t.after(() => connection.close())
  return connection
}

/** A member with a connection of its own. */
export async function memberFor(
  t: Ends,
  servers: string | string[],
  member: string,
  options: { readonly name?: string; readonly shape?: ClusterShape; readonly limits?: Partial<Limits> } = {},
): Promise<LogMember> {
  // Tests do not repeat a read that is late. Only among several servers can one get lost, in an election.
  const timeouts = Array.isArray(servers) ? testLimits : inspectionLimits
  const connection = await connectionFor(t, servers, member, timeouts)
  const own = { clock: new SystemClock(), limits: limitsWith({ ...testLimits, ...options.limits }) }
  const layout = await waitForStreams(connection, options.name, options.shape ?? { shards: 8 }, own)
  const deps = { connection, layout, form, ...own, member }
  return { ...deps, log: new ClusterCommitLog(deps), jsm: await managerOf(connection.nc) }
}

/** Returns a function that makes consecutive commits of one actor, each with a note of the given length. */
export function commitsOf(address: string, bytes = 10): () => Commit {
  const maker = new CommitMaker()
  // Compression must not make the commit smaller.
  const noise = new Uint8Array(createHash('shake256', { outputLength: bytes }).digest())
  return () => maker.make([{ address, event: { type: 'NOTE', noise } }])
}
