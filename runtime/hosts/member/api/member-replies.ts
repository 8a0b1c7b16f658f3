/**
 * Requests the status of each member of a cluster.
 */

import { decodeReceived, encode, toErrorValue } from '#actors/codec/codec.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import type { ClusterAccess } from '#runtime/api/nats/connect-cluster.ts'
import type { Awaited, BackupSettings, Drained, LocalShard, MemberReply } from './member-verbs.ts'

type ConnectedCluster = Pick<ClusterAccess, 'client' | 'layout'>

/** The shard copies of one member, or the reason why it did not reply. */
export interface MemberCopies {
  readonly member: string
  readonly copies: readonly LocalShard[]
  readonly requestError?: string
  /** The reason why the member cannot store commits. */
  readonly storageProblem?: string
  readonly settings?: BackupSettings
  readonly awaited?: Awaited
}

/** Milliseconds within which a running member replies to requests that it answers from memory. */
const memberMsMax = 2_000

export async function copiesOf(
  cluster: ConnectedCluster,
  members: readonly string[],
): Promise<readonly MemberCopies[]> {
  return Promise.all(
    members.map(async member => {
      try {
        const reply = await requestMember(cluster, member, 'shards')
        if (reply.ok && 'shards' in reply) {
          const { shards: copies, [STORED_NAME.storageProblem]: storageProblem, settings, awaited } = reply
          return { member, copies, storageProblem, settings, awaited }
        }
        return {
          member,
          copies: [],
          requestError: reply.ok ? 'its reply is malformed' : reply.message,
        }
      } catch (error) {
        return { member, copies: [], requestError: toErrorValue(error).message }
      }
    }),
  )
}

/** A copy of a shard that runs on a member, as its owner or as a standby. */
export interface RunningCopy extends LocalShard {
  readonly member: string
  readonly historyFrom: number
}

/** Lists the copies of a shard in the members' replies, without those that are broken. */
export function copiesIn(replies: readonly MemberCopies[], shard: number): RunningCopy[] {
  return replies.flatMap(({ member, copies }) =>
    copies
      .filter(copy => copy.shard === shard && copy.role !== 'broken')
      .map(copy => ({ ...copy, member, historyFrom: copy.historyFrom ?? 1 })),
  )
}

/** Asks a member to drain, and waits for that at most `leaveMsMax`. @throws UnavailableError */
export async function drainMember(cluster: ConnectedCluster, member: string): Promise<Drained> {
  const waitMs = limits.leaveMsMax + limits.remoteReplyMsMax
  const reply = await requestMember(cluster, member, 'drain', { waitMs })
  if (reply.ok && 'drained' in reply) return reply
  // A reply's first field is `ok`, so its second field shows which other kind of reply has come.
  throw new UnavailableError(
    `member ${member}: expected its drain status, found ${reply.ok ? Object.keys(reply)[1] : reply.message}`,
    undefined,
    false,
  )
}

export async function requestMember(
  { client, layout }: ConnectedCluster,
  member: string,
  verb: string,
  { body = encode({}), waitMs = memberMsMax }: { readonly body?: Uint8Array; readonly waitMs?: number } = {},
): Promise<MemberReply> {
  const subject = layout.names.member(member, verb)
  return decodeReceived(
    await client.requests.ask(subject, `member ${member}`, body, waitMs).reply,
  ) as MemberReply
}
