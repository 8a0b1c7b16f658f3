import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { z } from 'zod'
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

test('a minified subclass of NonRetryableError is reported once, when it is thrown', async () => {
  const { atStart, atThrow } = await warningsOf(new (named('f', NonRetryableError))())
  assert.deepEqual([atStart.length, atThrow.length], [0, 1])
  assert.match(atThrow[0]!, /'f' seems to be minified/)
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
  const [note] = renamedClassesIn([
    { name: 'ShopError', className: 'f', listedSubclasses: ['f', 'ShopError'] },
  ])
  assert.match(note!, /also accept error\.className === 'f'$/)
})

/** Lets an order catch an error of one class, and then finishes it in a build with another. */
async function afterRenaming(before: ErrorClass, after: ErrorClass, isListed: boolean) {
  const lines: string[] = []
  const logger = { warn: (_: object, message: string) => void lines.push(message), error() {} }
  const path = mkdtempSync(join(tmpdir(), 'perdure-names-'))
  const deploy = async (Declined: ErrorClass) => {
    const retry = { nonRetryable: isListed ? [Declined] : [] }
    const order = defineWorkflow({
      type: 'order',
      version: '1',
      events: { REVIEWED: z.object({}) },
      actors: { charge: activity(() => Promise.reject(new Declined()), { retry }) },
      *run({ charge, receive }) {
        let isDeclined = false
        try {
          yield* charge()
        } catch (error) {
          isDeclined = error instanceof Declined
        }
        yield* receive('REVIEWED')
        return isDeclined
      },
    })
    const runtime = await createRuntime({ actors: [order], path, logger })
    return { runtime, order: runtime.actor(order, 'o-1') }
  }
  const first = await deploy(before)
  await first.order.start(undefined, { until: '#REVIEWED' })
  await first.runtime.stop()
  const second = await deploy(after)
  await second.order.send({ type: 'REVIEWED' })
  const isDeclined = await second.order.output()
  await second.runtime.stop()
  rmSync(path, { recursive: true })
  return { isDeclined, warnings: lines.filter(line => line.includes('does not match the class')).length }
}

for (const [before, after, isListed, warnings] of [
  ['CardDeclined', '_CardDeclined', false, 1],
  ['CardDeclined2', 'CardDeclined', false, 1],
  ['CardDeclined', 'CardDeclined2', true, 1],
  ['Tier2', 'Tier3', false, 0],
] as const)
  test(`a stored ${before} is no ${after}, and the log has ${warnings} warnings about that`, async () => {
    const base = isListed ? Error : NonRetryableError
    const result = await afterRenaming(named(before, base), named(after, base), isListed)
    assert.deepEqual(result, { isDeclined: false, warnings })
  })
