import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { renamedClassesIn } from '#actors/errors/renamed-classes.ts'
import { activity, createRuntime, defineWorkflow, NonRetryableError } from '#runtime/index.ts'

type ErrorClass = new (message?: string) => Error

function named(name: string, base: ErrorClass = Error): ErrorClass {
  return Object.defineProperty(class extends base {}, 'name', { value: name })
}

/** The warnings about names at the start of a runtime, and while two orders fail with that error. */
async function warningsOf(thrown: Error, nonRetryable: (string | ErrorClass)[] = []) {
  const charge = activity(() => Promise.reject(thrown), {
    retry: { attempts: 2, initialMs: 1, nonRetryable },
  })
  const order = defineWorkflow({
    type: 'order',
    version: '1',
    actors: { charge },
    *run({ charge }) {
      yield* charge()
    },
  })
  const lines: string[] = []
  const warn = (_: object, message: string) => /minified/.test(message) && lines.push(message)
  const path = mkdtempSync(join(tmpdir(), 'perdure-names-'))
  const runtime = await createRuntime({ actors: [order], path, logger: { warn, error() {} } })
  const atStart = lines.splice(0)
  for (const key of ['o-1', 'o-2']) {
    await runtime.actor(order, key).start()
    await runtime
      .actor(order, key)
      .output()
      .catch(() => {})
  }
  await runtime.stop()
  rmSync(path, { recursive: true })
  return { atStart, atThrow: lines }
}

test('a listed class with a minified name is reported at the start', async () => {
  const Declined = named('Qe')
  assert.equal((await warningsOf(new Declined(), [Declined])).atStart.length, 1)
})

test("a name under 'nonRetryable' that a build keeps from matching is reported, also for a cause", async () => {
  for (const name of ['e', 'Declined2', '_Declined', 'Declined$1']) {
    const { atThrow } = await warningsOf(new Error('wrapped', { cause: new (named(name))() }), ['Declined'])
    assert.equal(atThrow.length, 1, name)
    assert.match(atThrow[0]!, /cannot match 'Declined' in 'nonRetryable'/)
  }
})

test('short names that people choose, and minified classes whose names do not matter, are not reported', async () => {
  const none = { atStart: [], atThrow: [] }
  const Bad = named('Bad')
  assert.deepEqual(await warningsOf(new Bad(), [Bad]), none)
  assert.deepEqual(await warningsOf(new (named('EOF', NonRetryableError))()), none)
  assert.deepEqual(await warningsOf(new (named('e'))(), [Bad]), none)
  assert.deepEqual(
    await warningsOf(Object.assign(new (named('e'))(), { name: 'ApiError' }), ['Declined']),
    none,
  )
})

test('the note on a stored error gives a test that only its class passes', () => {
  assert.deepEqual(renamedClassesIn({ name: 'Http404', listedClass: 'Http404' }), [])
  assert.deepEqual(renamedClassesIn({ name: 'ApiError', errorClasses: ['ApiError2'] }), [])
  assert.equal(renamedClassesIn({ name: 'f', errorClasses: ['f'] }).length, 1)
  const [note] = renamedClassesIn([
    { name: 'ShopError', className: 'f', listedSubclasses: ['f', 'ShopError'] },
  ])
  assert.match(note!, /first accept error\.className === 'f'$/)
})
