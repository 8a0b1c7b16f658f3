import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { packFiles, storedBytes, unpackFiles } from '#machines/agent/files.ts'

const BYTES = 30_000

for (const [code, data] of [
  [`'A'.repeat(${BYTES})`, 'A'.repeat(BYTES)],
  [`new Uint8Array(${BYTES})`, new Uint8Array(BYTES)],
  [`new ArrayBuffer(${BYTES})`, new Uint8Array(BYTES)],
] as const)
  test(`${code} in an object of another realm is stored as a file`, async () => {
    const packed: unknown = packFiles(runInNewContext(`({ images: [{ data: ${code} }] })`))
    assert.ok(storedBytes(packed) < 1_000)
    assert.deepEqual(await unpackFiles(packed), { images: [{ data }] })
  })
