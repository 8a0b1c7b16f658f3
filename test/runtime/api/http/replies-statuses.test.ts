/** Each error has an HTTP status. The reference lists the error codes that have no HTTP status, because only machines get them. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { PerdureError, SetupError } from '#actors/errors/errors.ts'
import { httpStatusOf, requestStatuses } from '#actors/errors/http-status.ts'
import { AccessError } from '#actors/errors/wire-error.ts'
import { COMPENSATION_FAILED } from '#actors/model/problem.ts'
import { root } from '#test/support/root.ts'

const page = readFileSync(join(root, 'docs/reference/errors.md'), 'utf8')
const ofMachines = /^An error that comes from Perdure itself has(.*?)^#/ms.exec(page)?.[1] ?? ''

test('the docs list every error code that the engine passes to a machine', () => {
  const cwd = join(root, 'runtime/core/engine')
  const files = globSync('{step,dispatch,commit,fate,stored-input,inbox}/**/*.ts', { cwd })
  const sources = files.map(file => readFileSync(join(cwd, file), 'utf8'))
  sources.push(readFileSync(join(root, 'runtime/features/queues/route.ts'), 'utf8'))
  const given = new Set(
    sources.flatMap(text => [...text.matchAll(/\bcode: '(\w+)'/g)].map(([, code]) => code!)),
  )
  given.add(COMPENSATION_FAILED)
  // This error suspends its actor, and so reaches no machine.
  given.delete('Poisonous')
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

test('httpStatusOf gives the status of a Perdure error, which has no field that a framework would read', () => {
  const taken = new PerdureError('AlreadyExists', 'taken')
  assert.equal(httpStatusOf(taken), 409)
  assert.equal('status' in taken || 'statusCode' in taken, false)
  assert.equal(httpStatusOf(new SetupError('JournalFailed', 'failed')), 503)
  // The service's own token was refused. A 401 would blame the service's user.
  assert.equal(httpStatusOf(new AccessError('Unauthorized', 'wrong token')), 503)
})

test('httpStatusOf gives 500 for anything else', () => {
  const lookalike = Object.assign(new Error('no such file'), { code: 'NotFound', status: 404 })
  for (const thrown of [lookalike, new TypeError('bug'), 'text', null, undefined])
    assert.equal(httpStatusOf(thrown), 500)
})
