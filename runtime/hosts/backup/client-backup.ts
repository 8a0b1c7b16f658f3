/**
 * The method `backup` of a cluster's clients and members. It opens a connection of its own, so that it delays no
 * command.
 */

import { toErrorValue } from '#actors/codec/codec.ts'
import { type ClusterOptions, readTables } from '#cluster/index.ts'
import type { Holder } from '#journal/index.ts'
import type { Backup } from '#runtime/api/client/operations.ts'
import { openCluster } from '#runtime/api/nats/connect-cluster.ts'
import { mintCommandId } from '#runtime/core/util/command-id.ts'
import type { HostDeps } from '#runtime/core/util/host-deps.ts'
import { copiesOf } from '../member/api/member-replies.ts'
import { backupCluster } from './cluster-backup.ts'

interface ClientBackupDeps extends HostDeps {
  readonly cluster: ClusterOptions
  readonly holder: Omit<Holder, 'since'>
  readonly signal: AbortSignal
}

/** @throws as `backupCluster` */
export function backupFromClient(to: string, deps: ClientBackupDeps): Promise<Backup> {
  return connectAndBackUp(to, deps).catch((error: unknown) => {
    if (!deps.signal.aborted) deps.logger.warn({ to, error: toErrorValue(error) }, 'a backup has failed')
    throw error
  })
}

async function connectAndBackUp(to: string, deps: ClientBackupDeps): Promise<Backup> {
  const { clock, holder } = deps
  const access = await openCluster({ ...deps, mintId: mintCommandId })
  const copies = async () => {
    const { members } = await readTables(access.connection, access.layout, () => clock.now())
    return copiesOf(
      access,
      members.map(({ id }) => id),
    )
  }
  try {
    const { bytes, warnings } = await backupCluster(to, {
      ...access,
      ...deps,
      holder: { ...holder, since: clock.now() },
      onProgress: () => {},
      warn: (what, error) => deps.logger.warn({ to, error: toErrorValue(error) }, what),
      copies,
    })
    return { to, bytes, warnings }
  } finally {
    await access.close()
  }
}
