/** Errors that an activity returns instead of throwing them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow } from '#runtime/index.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

class Declined extends Error {}

async function resultOf(run: () => Promise<unknown>) {
  const job = defineWorkflow({
    type: 'job',
    version: '1',
    actors: { run: activity(run) },
    *run({ run }) {
      return yield* run(undefined)
    },
  })
  await using rt = await engineFixture([job])
  await rt.actor(job, 'j').start()
  return await rt.actor(job, 'j').output()
}

test("they have their class's name and their fields, without what a client has attached or cannot be stored", async () => {
  const rejected = (fields: object) => Promise.reject(Object.assign(new Declined('no'), fields))
  const own = { code: 402, token: 'of the application', options: { a: 1 } }
  const results = await resultOf(() =>
    Promise.allSettled([
      rejected(own),
      rejected({ status: 402, headers: { cookie: 'SECRET' }, raw: { client_secret: 'SECRET' } }),
      rejected({ status: 500, url: new URL('https://a.test') }),
    ]),
  )
  assert.deepEqual(
    (results as PromiseRejectedResult[]).map(({ reason }) => [
      reason instanceof Error && reason.name,
      { ...reason },
    ]),
    [own, { status: 402, raw: {} }, { status: 500 }].map(fields => [
      'Declined',
      { ...fields, errorClasses: ['Declined'] },
    ]),
  )
})

test('an error of the AWS SDK loses its token, and `errors` that are instances become errors', async () => {
  const $metadata = { httpStatusCode: 400 }
  class Item {
    readonly message = 'is taken'
  }
  const errors = [{ $metadata, 'Token-0': 'SECRET' }, { errors: [new Item()] }]
  const result = await resultOf(async () => errors.map(fields => Object.assign(new Declined('no'), fields)))
  const [expired, invalid] = result as [Error, AggregateError]
  assert.deepEqual(
    [{ ...expired }, invalid.errors[0].message],
    [{ $metadata, errorClasses: ['Declined'] }, 'is taken'],
  )
})

test('a result with a cycle is still refused', async () => {
  const cycle: Record<string, unknown> = { self: undefined, error: new Declined() }
  cycle.self = cycle
  await assert.rejects(
    resultOf(async () => cycle),
    /a cycle/,
  )
})
