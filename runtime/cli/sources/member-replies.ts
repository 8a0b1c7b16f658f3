/**
 * Requests the status of each member of a cluster.
 */
import { encode, toErrorValue } from '../../../actors/codec/codec.js'
import { UnavailableError } from '../../../actors/errors/errors.js'
import { limits } from '../../../actors/limits/limits.js'
import { type LocalShard, type MemberReply, readMemberReply } from '../../member/api/member-views.js'
import type { ReachedCluster } from './cluster.js'

/** The shard copies of one member, or the reason why it did not reply. */
export interface MemberCopies {
  readonly member: string
  readonly copies: readonly LocalShard[]
  readonly silence?: string
  /** The reason why the member cannot store commits. */
  readonly trouble?: string
}

/** Milliseconds within which a running member replies to requests that it answers from memory. */
const memberMsMax = 2_000

export async function copiesOf(
  cluster: ReachedCluster,
  members: readonly string[],
): Promise<readonly MemberCopies[]> {
  return Promise.all(
    members.map(async member => {
      try {
        const answer = await askedMember(cluster, member, 'shards')
        if (answer.ok && 'shards' in answer) {
          const { shards: copies, trouble } = answer
          return { member, copies, trouble }
        }
        return {
          member,
          copies: [],
          silence: answer.ok ? 'its answer has an unexpected form' : answer.message,
        }
      } catch (error) {
        return { member, copies: [], silence: toErrorValue(error).message }
      }
    }),
  )
}

/** Whether other members have taken over all shards of the member. @throws UnavailableError */
export async function drained(cluster: ReachedCluster, member: string): Promise<boolean> {
  const waitMs = limits.leaveMsMax + limits.remoteReplyMsMax
  const answer = await askedMember(cluster, member, 'drain', { waitMs })
  if (answer.ok && 'drained' in answer) return answer.drained
  throw new UnavailableError(
    `member ${member}: expected its drain status, found ${answer.ok ? Object.keys(answer)[1] : answer.message}`,
    undefined,
    false,
  )
}

export async function askedMember(
  { client, layout }: ReachedCluster,
  member: string,
  verb: string,
  { body = encode({}), waitMs = memberMsMax }: { readonly body?: Uint8Array; readonly waitMs?: number } = {},
): Promise<MemberReply> {
  const subject = layout.names.member(member, verb)
  return readMemberReply(await client.requests.ask(subject, `member ${member}`, body, waitMs).reply)
}
