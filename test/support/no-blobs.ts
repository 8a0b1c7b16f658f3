/** A store of blobs for fixtures whose actors have none. */
import assert from 'node:assert/strict'
import type { BlobReferences, BlobStore } from '#actors/ports/blobs.ts'

const unexpected = () => assert.fail('this fixture stores no blobs')

export const noBlobs: BlobStore & BlobReferences = {
  size: async () => undefined,
  touch: async () => undefined,
  read: unexpected,
  write: unexpected,
  sample: () => [],
  referencedBy: () => [],
  unreferenced: hashes => [...hashes],
}
