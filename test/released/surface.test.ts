import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listSurface, readReleasedSurface } from './surface.ts'

test('every released export, command, flag, route, metric and SQL column still exists', async () => {
  const present = new Set(await listSurface())
  const missing = readReleasedSurface().filter(line => !present.has(line))
  assert.deepEqual(missing, [])
})
