/** The reference lists the error codes that have no HTTP status, because only machines get them. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { COMPENSATION_FAILED } from '#actors/model/problem.js'
import { requestStatuses } from '#runtime/api/http/replies.js'
import { sourceRoot } from '#test/support/source-root.js'

const root = sourceRoot(dirname(fileURLToPath(import.meta.url)))
const page = readFileSync(join(root, 'docs/reference/errors.md'), 'utf8')
const ofMachines = /^Perdure itself gives these codes:(.*?)^#/ms.exec(page)?.[1] ?? ''

test('the docs list every error code that the engine passes to a machine', () => {
  const sources = ['step', 'dispatch', 'commit', 'extensions', 'inbox'].flatMap(folder => {
    const directory = join(root, 'runtime/core/engine', folder)
    return readdirSync(directory).map(file => readFileSync(join(directory, file), 'utf8'))
  })
  sources.push(readFileSync(join(root, 'runtime/features/queues/route.ts'), 'utf8'))
  const given = new Set(
    sources.flatMap(text => [...text.matchAll(/\bcode: '(\w+)'/g)].map(([, code]) => code!)),
  )
  given.add(COMPENSATION_FAILED)
  const told = new Set([...ofMachines.matchAll(/`([A-Z]\w+)`/g)].map(([, code]) => code!))
  assert.ok(given.size >= 5)
  assert.deepEqual(
    [...given].filter(code => !told.has(code)),
    [],
    'not told of',
  )
  assert.deepEqual(
    [...told].filter(code => !given.has(code) && !Object.hasOwn(requestStatuses, code)),
    [],
    'nobody gives',
  )
})
