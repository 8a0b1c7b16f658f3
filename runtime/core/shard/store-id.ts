/**
 * The identity of a store, which is part of its idempotency keys. A journal keeps it among the fingerprints, which backups, restores,
 * checkpoints and compactions carry along. Members take it from their cluster (cluster/members/cluster-identity.ts).
 */
import type { Journal } from '#actors/ports/journal.ts'

const ROW = ['$store', 'identity'] as const

export function findStoreId(journal: Journal): string | undefined {
  return journal.getMetadata(...ROW)
}

/** Gives the journal an identity, unless it has one. Returns the one that it has afterwards. */
export function ensureStoreId(journal: Journal, create: () => string): string {
  return findStoreId(journal) ?? journal.putMetadataOnce(...ROW, create())
}
