/** Checkpoint manifests round-trip, and nothing else is accepted as a manifest. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  type CheckpointManifest,
  checkpointId,
  predecessorOf,
  readManifest,
} from '#cluster/checkpoints/checkpoint-store.ts'

const PLAIN = { noNullPrototype: true } as const
const count = fc.nat(Number.MAX_SAFE_INTEGER)
const word = fc.string()
const manifest: fc.Arbitrary<CheckpointManifest> = fc.record(
  {
    position: count,
    commits: count,
    chain: word,
    historyFrom: count,
    log: fc.record({ incarnation: count, sequence: count, hash: word }, PLAIN),
    actors: count,
    schema: count,
    bytes: count,
    journalBytes: count,
    journalSha256: word,
    id: word,
    member: word,
    at: count,
    chunks: count,
    before: count,
  },
  PLAIN,
)

test('a manifest is read as it was written, with its stream sequence', async () => {
  await fc.assert(
    fc.property(manifest, count, (written, sequence) => {
      const read = readManifest(Buffer.from(JSON.stringify(written)), sequence)
      assert.deepEqual(read, { ...written, sequence })
    }),
  )
})

test('a manifest with a missing or mistyped field is rejected', async () => {
  await fc.assert(
    fc.property(
      manifest,
      fc.constantFrom<keyof CheckpointManifest>(
        'position',
        'chain',
        'log',
        'chunks',
        'journalSha256',
        'id',
        'at',
      ),
      fc.constantFrom(undefined, null, -0.5, true),
      (written, part, instead) => {
        const text = JSON.stringify({ ...written, [part]: instead })
        assert.equal(readManifest(Buffer.from(text), 1), undefined)
      },
    ),
  )
  for (const text of ['', 'null', '[]', '{}', '\u0000'])
    assert.equal(readManifest(Buffer.from(text), 1), undefined)
})

test('a checkpoint id holds the sequence of the manifest that preceded the checkpoint', async () => {
  await fc.assert(
    fc.property(count, word, (before, unique) =>
      assert.equal(predecessorOf(checkpointId(before, unique)), before),
    ),
  )
  for (const id of ['', 'x', '-1', 'a-1']) assert.equal(predecessorOf(id), 0)
})
