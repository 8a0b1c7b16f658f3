/** The checks of `perdure doctor` for a cluster's blobs: whether those that actors name are stored, and their quota. */

import type { Finding } from '#actors/contract/system.ts'
import type { HeldBlob } from '#actors/ports/blobs.ts'
import type { StreamRow } from '#cluster/index.ts'
import { type MemberCopies, requestMember } from '../api/member-replies.ts'
import type { CheckedCluster } from './copy-findings.ts'
import { spaceFinding } from './space-finding.ts'

const LOOKUPS_AT_ONCE = 32

/** Checks the cluster's blobs. A cluster that uses no blobs gets no findings. */
export async function blobFindings(
  cluster: CheckedCluster,
  streams: readonly StreamRow[],
  members: readonly MemberCopies[],
): Promise<Finding[]> {
  // NATS keeps an object store in a stream named `OBJ_<bucket>`.
  const store = streams.find(({ stream }) => stream === `OBJ_${cluster.layout.names.blobsBucket}`)
  const responding = members.filter(member => member.requestError === undefined).map(member => member.member)
  return [...(await lossFindings(cluster, responding)), ...(store ? await quotaFindings(cluster, store) : [])]
}

async function quotaFindings({ client }: CheckedCluster, { bytes, bytesMax }: StreamRow): Promise<Finding[]> {
  const about = 'quota of blobs'
  const option = '--blob-quota-bytes (cluster.blobQuotaBytes)'
  const quota = await client.blobs.quota()
  if (quota !== undefined)
    return [
      spaceFinding(
        about,
        bytes,
        quota,
        `beyond it, new blobs are refused: raise ${option}, or delete actors`,
      ),
    ]
  // There is no quota, but a size limit on the stream also keeps uploads from filling the servers.
  if (bytesMax !== undefined) return []
  return [
    {
      about,
      verdict: 'note',
      found: 'none: uploads can fill the servers, which stops all commits',
      advice: `set ${option}`,
    },
  ]
}

async function lossFindings(cluster: CheckedCluster, members: readonly string[]): Promise<Finding[]> {
  const hashes = [...(await sampleOf(cluster, members)).keys()]
  if (hashes.length === 0) return []
  const absent: string[] = []
  const lookUp = async (hash: string): Promise<void> => {
    if ((await cluster.client.blobs.find(hash)) === undefined) absent.push(hash)
  }
  for (let at = 0; at < hashes.length; at += LOOKUPS_AT_ONCE)
    await Promise.all(hashes.slice(at, at + LOOKUPS_AT_ONCE).map(lookUp))
  // A blob may be absent because its actor was deleted meanwhile. So the members are asked again, and an absent blob
  // counts as lost only if an actor still names it.
  const held = await sampleOf(cluster, absent.length > 0 ? members : [])
  const lost = absent.sort().flatMap(hash => held.get(hash) ?? [])
  const [first] = lost
  const about = 'blobs'
  const checked = `of ${hashes.length} checked blobs that actors name`
  if (first === undefined) return [{ about, verdict: 'good', found: `${checked}, none is missing` }]
  return [
    {
      about,
      verdict: 'bad',
      found: `${checked}, the object store lacks ${lost.length}, such as ${first.hash} of ${first.address}`,
      advice:
        "NATS has lost them. Upload them again (PUT /blobs/HASH) from 'blob-files' of a backup, or erase those actors",
    },
  ]
}

/** Asks the members for a sample of the blobs that their actors name, by hash. */
async function sampleOf(cluster: CheckedCluster, members: readonly string[]): Promise<Map<string, HeldBlob>> {
  const replies = await Promise.all(
    members.map(member => requestMember(cluster, member, 'blobs').catch(() => undefined)),
  )
  const blobs = replies.flatMap(reply => (reply !== undefined && 'blobs' in reply ? reply.blobs : []))
  return new Map(blobs.map(blob => [blob.hash, blob]))
}
