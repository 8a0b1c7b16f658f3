/** A store of blobs for fixtures whose actors have none. */
import assert from 'node:assert/strict'
import type { BlobHolds, BlobStore } from '../../actors/ports/blobs.js'

const unexpected = () => assert.fail('this fixture stores no blobs')

export const noBlobs: BlobStore & BlobHolds = {
  size: async () => undefined,
  read: unexpected,
  write: unexpected,
  heldBy: () => [],
  unheld: hashes => [...hashes],
}
