/**
 * Takes one process from a built checkout of a release to this one under a hold, back, and forward again, and then to
 * this build's format: `npm run test:rollback -- DIR`. Each process is killed under load. At the end, the release must
 * refuse the directory.
 */
import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { CURRENT_FORMAT, OLDEST_WRITTEN_FORMAT } from '#actors/model/formats.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { THIS_DIST } from '../command-line.ts'
import type { Deploy } from './build.ts'
import { rollBackOrderService } from './order-service.ts'
import { rollBackProgram } from './outside-world.ts'

assert.ok(process.argv[2], 'expected the directory of a built release')
const release: Deploy = {
  name: 'the release',
  dist: resolve(process.argv[2], 'dist'),
  isNew: false,
  format: OLDEST_WRITTEN_FORMAT,
}
const held: Deploy = { name: 'this build under a hold', dist: THIS_DIST, isNew: true, format: release.format }
const deploys: Deploy[] = [
  { ...release, action: 'hold' },
  held,
  release,
  { ...held, action: 'release' },
  { ...held, name: `this build in format ${CURRENT_FORMAT}`, format: CURRENT_FORMAT },
]

for (const scenario of [rollBackProgram, rollBackOrderService]) {
  const { path, remove } = temporaryDirectory()
  try {
    await scenario(path, deploys)
  } finally {
    remove()
  }
}
