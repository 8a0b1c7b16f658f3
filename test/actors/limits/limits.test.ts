/** Limits can be overridden, but only with valid, finite values. */

import assert from 'node:assert/strict'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { limits, limitsWith } from '#actors/limits/limits.ts'
import { createRuntime } from '#runtime/index.ts'

test('given limits override their defaults and leave the others unchanged', () => {
  assert.deepEqual(limitsWith(), limits)
  assert.deepEqual(limitsWith({ commitCommandsMax: 7, idleMsMax: 0 }), {
    ...limits,
    commitCommandsMax: 7,
    idleMsMax: 0,
  })
})

test('an invalid or unknown limit is refused, and the error names it', () => {
  for (const value of [0, -1, Number.NaN, Number.POSITIVE_INFINITY, '5' as unknown as number])
    assert.throws(() => limitsWith({ commitCommandsMax: value }), {
      code: 'InvalidDefinition',
      message: /commitCommandsMax/,
    })
  assert.throws(() => limitsWith({ batchMax: 5 } as object), {
    code: 'InvalidDefinition',
    message: /batchMax/,
  })
})

test('pauseAfterMs may not be 0 like other durations, and one crash may not make a command poison', () => {
  assert.throws(() => limitsWith({ pauseAfterMs: 0 }), /'pauseAfterMs': expected a number of at least 1/)
  assert.throws(() => limitsWith({ poisonAttemptsMax: 1 }), /expected a number of at least 2, found 1/)
})

test('a member refuses a poisonAttemptsMax so low that it would drop harmless commands', async t => {
  const path = await mkdtemp(join(tmpdir(), 'perdure-limits-'))
  t.after(() => rm(path, { recursive: true }))
  const refused = createRuntime({
    actors: [],
    path,
    limits: { poisonAttemptsMax: 2 },
    cluster: { servers: 'nats://127.0.0.1:1' },
  })
  await assert.rejects(refused, {
    name: 'SetupError',
    code: 'InvalidDefinition',
    message: /poisonAttemptsMax.*at least 3 in a cluster, found 2/,
  })
  assert.deepEqual(await readdir(path), [], 'nothing was begun')
})
