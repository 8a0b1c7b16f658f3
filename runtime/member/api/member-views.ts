/**
 * What one member tells the command line about its copies of shards, and the operations it accepts from there. What all members agree on
 * (which are alive, which shard is whose) is read from the buckets instead.
 */

import { decode, encode, toErrorValue } from '../../../actors/codec/codec.js'
import { UnavailableError } from '../../../actors/errors/errors.js'
import { defined } from '../../../actors/util/defined.js'
import type { Membership } from '../../../cluster/index.js'
import type { HeldSummary } from '../../engine/commit/held-for-code.js'
import type { StorageHealth } from '../../util/storage-health.js'
import { type CopyDigest, copyDigest, type DigestRequest } from '../shards/copy-digest.js'
import type { MemberShard } from '../shards/member-shard.js'

/** The copy of a shard on one member. */
export interface LocalShard {
  readonly shard: number
  readonly role: 'owner' | 'standby' | 'broken'
  /** Position of its journal, and the last commit of the log that it holds; absent: it holds none. */
  readonly position: number
  readonly sequence?: number
  readonly incarnation?: number
  /** Owners only. */
  readonly epoch?: number
  /** Owners only: commands that wait for a step. */
  readonly waiting?: number
  /** Owners only: commands that wait for code which this member lacks. Absent: none. */
  readonly held?: readonly HeldSummary[]
  /** Position of the first entry it has; absent: the shard's very first. */
  readonly historyFrom?: number
  /** Whether it is getting the earlier entries from elsewhere. */
  readonly isFetching?: true
  /** Why the shard cannot run here. */
  readonly error?: string
  /** Why its commits cannot be stored right now. */
  readonly noSpace?: string
}

/** The lists are of shards. Members of earlier releases send none. */
export interface Drained {
  /** Whether other members have taken all shards and their histories. */
  readonly drained: boolean
  /** Histories that other members have yet to get from this one. */
  readonly histories?: readonly number[]
  /** Those of them that no other member has. */
  readonly lastCopies?: readonly number[]
  /** Those of them that a member is fetching now. */
  readonly fetched?: readonly number[]
}

export interface MemberViews {
  localShards(): readonly LocalShard[]
  readonly trouble: string | undefined
  /** Hands all shards over to other members and takes no new ones. Waits for that at most `leaveMsMax`. It stays a member. */
  drain(): Promise<Drained>
  /** @throws UnavailableError when the shard has no copy on this member. */
  digestOf(request: DigestRequest): CopyDigest
}

/** Reply to the verbs `shards`, `drain` and `digest`. */
export type MemberReply =
  | { readonly ok: true; readonly digest: CopyDigest }
  | {
      readonly ok: true
      readonly shards: readonly LocalShard[]
      /** Why commits cannot be stored there. */
      readonly trouble?: string
      /** Absent in releases that neither send nor fetch histories. */
      readonly fetchesHistories?: true
    }
  | ({ readonly ok: true } & Drained)
  | { readonly ok: false; readonly message: string }

/** Never rejects. */
export async function handleMemberVerb(
  views: MemberViews,
  verb: string,
  body: Uint8Array,
): Promise<Uint8Array> {
  return encode(await replyTo(views, verb, body))
}

export function readMemberReply(bytes: Uint8Array): MemberReply {
  return decode(bytes) as MemberReply
}

async function replyTo(views: MemberViews, verb: string, body: Uint8Array): Promise<MemberReply> {
  try {
    if (verb === 'shards') {
      const { trouble } = views
      return { ok: true, shards: views.localShards(), fetchesHistories: true, ...defined({ trouble }) }
    }
    if (verb === 'drain') return { ok: true, ...(await views.drain()) }
    if (verb === 'digest') return { ok: true, digest: views.digestOf(decode(body) as DigestRequest) }
    return { ok: false, message: `expected the verb shards, drain or digest, found '${verb}'` }
  } catch (error) {
    return { ok: false, message: toErrorValue(error).message }
  }
}

interface ViewedMember {
  readonly membership: Membership
  readonly broken: ReadonlyMap<number, unknown>
  readonly historyKeeper: { isFetching(shard: MemberShard): boolean }
  shard(number: number): MemberShard | undefined
  drain(): Promise<Drained>
}

export function viewsOf(member: ViewedMember, shards: number, storage: StorageHealth): MemberViews {
  return {
    localShards: () =>
      Array.from({ length: shards }, (_, shard) => localShard(member, shard, storage)).filter(
        one => one !== undefined,
      ),
    get trouble() {
      return storage.problem
    },
    drain: () => member.drain(),
    digestOf: ({ shard, ...range }) => {
      const journal = member.shard(shard)?.journal
      if (journal === undefined) throw new UnavailableError(`shard ${shard} has no copy on this member`)
      return copyDigest(journal, range)
    },
  }
}

function localShard(member: ViewedMember, shard: number, storage: StorageHealth): LocalShard | undefined {
  const noSpace = storage.problemOfShard(shard)
  const { membership, broken } = member
  const error = broken.get(shard)
  const copy = member.shard(shard)
  const journal = copy?.journal
  if (error === undefined && journal === undefined) return undefined
  const epoch = membership.epochs.get(shard)
  const at = journal?.logPosition
  const held = copy?.shard?.host.heldForCode.summary()
  const waiting = copy?.shard?.inbox.size
  return {
    shard,
    role: error !== undefined ? 'broken' : copy?.isOwned ? 'owner' : 'standby',
    position: journal?.position ?? 0,
    ...defined({
      sequence: at?.sequence,
      incarnation: at?.incarnation,
      epoch: copy?.isOwned ? epoch : undefined,
      waiting,
      held: held?.length ? held : undefined,
    }),
    ...((journal?.historyFrom ?? 1) > 1 ? { historyFrom: journal?.historyFrom } : {}),
    ...(copy !== undefined && member.historyKeeper.isFetching(copy) && { isFetching: true }),
    ...defined({ error: error === undefined ? undefined : toErrorValue(error).message, noSpace }),
  }
}
