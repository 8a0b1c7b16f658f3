/** The checks of `perdure doctor` for whether NATS has the shards' histories, and for the room that they need there. */

import type { Finding } from '#actors/contract/system.ts'
import { FORMAT_OF } from '#actors/model/formats.ts'
import { STORED_NAME } from '#actors/model/stored-names.ts'
import { CHECKPOINTS_KEPT } from '#cluster/checkpoints/checkpoint-store.ts'
import { type CheckpointRow, ClusterMetadata, streamSpace } from '#cluster/index.ts'
import type { ClusterAccess } from '#runtime/api/nats/connect-cluster.ts'
import { checkpointProblemTexts } from '#runtime/core/views/checkpoint-problems.ts'
import { copiesIn, type MemberCopies } from '../api/member-replies.ts'
import { readCheckpointFailure, readHistorySetting } from '../shards/checkpoint-history.ts'
import { hasWholeCheckpoint, readAcceptedHistories } from './history-findings.ts'

type Cluster = Pick<ClusterAccess, 'connection' | 'layout'>

const about = 'histories in NATS'
const KEEP_DISKS = "keep the members' directories, and replace one member at a time"
/** Until 3.1: what an entry is assumed to take in a journal if no member reports a size. It is that of an order. */
const ENTRY_BYTES = 850
/** The usual size of a checkpoint with history, as a share of its journal. */
const PACKED_SHARE = 1 / 3

/** @param format the format that the cluster writes */
export async function checkpointHistoryFindings(
  cluster: Cluster,
  rows: readonly CheckpointRow[],
  memberCopies: readonly MemberCopies[],
  format: number = FORMAT_OF.checkpointHistory,
): Promise<Finding[]> {
  const metadata = new ClusterMetadata(cluster.connection, cluster.layout.names)
  const isOn = (await readHistorySetting(metadata)) ?? true
  const failures = await Promise.all(rows.map(({ shard }) => readCheckpointFailure(metadata, shard, isOn)))
  const texts = checkpointProblemTexts(failures.filter(failure => failure !== undefined))
  if (texts.length > 0) return texts.map(found => ({ about, verdict: 'bad', found }))
  if (!isOn)
    return [
      { about, verdict: 'note', found: 'none, since cluster.checkpointHistory is off', advice: KEEP_DISKS },
    ]
  if (format < FORMAT_OF.checkpointHistory) return [await upgradeFinding(cluster, rows, memberCopies)]
  const accepted = await readAcceptedHistories(cluster)
  const isInLog = ({ checkpoints }: CheckpointRow) =>
    checkpoints.length === 0 && cluster.layout.incarnation === 1
  const lacking = rows.filter(row => !isInLog(row) && !hasWholeCheckpoint(row, cluster, accepted))
  if (lacking.length === 0)
    return [{ about, verdict: 'good', found: 'every shard has its whole history there' }]
  const found = `the checkpoints of shards ${lacking.map(({ shard }) => shard).join(', ')} lack the whole history`
  return [{ about, verdict: STORED_NAME.warning, found, advice: `until they have it, ${KEEP_DISKS}` }]
}

/** Until 3.1: says how much room the checkpoints will take once the cluster's format lets them include the history. */
async function upgradeFinding(
  { connection, layout }: Cluster,
  rows: readonly CheckpointRow[],
  memberCopies: readonly MemberCopies[],
): Promise<Finding> {
  const journals = rows.map(row => journalBytesOf(row, memberCopies))
  // Each shard keeps its checkpoints, and one more exists during an upload.
  const bytesMax = CHECKPOINTS_KEPT * journals.reduce((sum, bytes) => sum + bytes, 0) + Math.max(...journals)
  const likely = bytesMax * PACKED_SHARE
  const { freeBytes } = await streamSpace(connection, layout, layout.names.checkpointsStream)
  const text = (bytes: number) => `${Math.ceil(bytes).toLocaleString('en')} bytes`
  const free = Number.isFinite(freeBytes) ? `; ${text(freeBytes)} are free` : ''
  return {
    about,
    verdict: likely > freeBytes ? STORED_NAME.warning : 'note',
    found:
      `from format ${FORMAT_OF.checkpointHistory}, they will take about ${text(likely)} in each replica of ` +
      `${layout.names.checkpointsStream}, or ${text(bytesMax)} if they cannot be compressed${free}`,
    advice:
      'make that room before the format is raised, or start the members with cluster.checkpointHistory off',
  }
}

function journalBytesOf(
  { shard, checkpoints }: CheckpointRow,
  memberCopies: readonly MemberCopies[],
): number {
  const copies = copiesIn(memberCopies, shard)
  const reported = copies.flatMap(({ bytes }) => bytes ?? [])
  if (reported.length > 0) return Math.max(...reported)
  return ENTRY_BYTES * Math.max(checkpoints[0]?.position ?? 0, ...copies.map(({ position }) => position))
}
