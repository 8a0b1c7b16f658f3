/** Operations reach the retrying children of an actor, and no actor or quarantine that their caller has not seen. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { z } from 'zod'
import { activity, createRuntime, defineWorkflow, type Runtime } from '#runtime/index.ts'
import { deployments, owningAll } from '#test/support/deployments.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const notify = activity(
  async ({ input, attempt, elsewhere }) =>
    input === 'fine' || attempt === 3 ? elsewhere() : Promise.reject(new Error('busy')),
  { attemptMs: '1d', overallMs: '9d', retry: { attempts: 9, initialMs: '1d', maxMs: '1d' } },
)
const parcel = defineWorkflow({
  type: 'parcel',
  version: '1',
  actors: { notify },
  *run({ notify }, input: string) {
    yield* notify(input)
  },
})
const order = defineWorkflow({
  type: 'order',
  version: '1',
  actors: { parcel },
  *run({ parcel }, input: string) {
    yield* parcel(input)
  },
})
const bill = defineWorkflow({
  type: 'bill',
  version: '1',
  input: z.object({
    total: z.number().transform(async euros => euros * 100),
    name: z.string().trim(),
    tags: z
      .string()
      .transform(text => text.split(','))
      .optional(),
  }),
  *run({ sleep }) {
    yield* sleep('1d')
  },
})
const actors = [order, bill]
const options = { actors, limits: testLimits, logger: { warn() {}, error() {} } }

async function embedded(t: TestContext): Promise<Runtime> {
  const { path, remove } = temporaryDirectory()
  const runtime = await createRuntime({ authorize: () => true, ...options, path })
  t.after(() => runtime.stop().then(remove))
  return runtime
}

async function cluster(t: TestContext): Promise<Runtime> {
  const deploy = await deployments(t, { leaveMsMax: 100 })
  const member = await deploy('a', actors)
  await owningAll(member)
  return member
}

async function request(runtime: Runtime, route: string, body?: object) {
  const init = body && {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(body),
  }
  return Object(await (await runtime.fetch(new Request(`http://localhost${route}`, init))).json())
}

async function retryingTrees(runtime: Runtime): Promise<number> {
  return (await request(runtime, '/actors/count?type=order&retrying=true&withChildren=true')).count
}

for (const open of [embedded, cluster])
  test(`operations: ${open.name}`, async t => {
    const runtime = await open(t)
    const http = (route: string, body?: object) => request(runtime, route, body)

    await t.test(
      'lists, counts, charts, retries and batches include the activities of children on request',
      async () => {
        await runtime.actor(order, 'a').start('failing')
        await runtime.actor(order, 'a-1').start('fine')
        const isAt = async (attempt: number, state: string) => {
          await until(async () => {
            const [task] = (await http('/actors/order/a?child=parcel')).actor?.pending ?? []
            return (task?.attempt === attempt && task.state === state) || undefined
          })
          const rows = async (query: string) =>
            (await http(`/actors?type=order&withChildren=true&${query}`)).actors.map(
              (one: { key: string; retrying?: true }) => `${one.key} ${one.retrying}`,
            )
          assert.deepEqual(await rows(''), ['a true', 'a-1 undefined'])
          assert.deepEqual(await rows('retrying=true&order=newest'), ['a true'])
          assert.deepEqual(await rows('retrying=false'), ['a-1 undefined'])
          assert.equal(await retryingTrees(runtime), 1)
          assert.equal((await http('/states/order')).states[0].retrying, 1)
        }
        const batch = async (key: string, operation: object, withChildren?: true) => {
          const input = { query: { type: 'order', retrying: true, withChildren }, order: operation }
          return (await http(`/actors/perdure:batch/${key}/start?until=done`, { input })).snapshot.context
            .applied
        }
        for (const [attempt, begun] of [
          [2, 1],
          [3, 0],
        ] as const) {
          await isAt(attempt, 'waiting')
          assert.equal((await http('/actors/order/a/retry?commandId=r', {})).begun, begun)
        }
        for (const { key, retrying } of (await http('/actors?type=order')).actors) assert.ok(!retrying, key)
        assert.equal(await runtime.count(order, { retrying: true }), 0)
        assert.equal(await runtime.count(order, { retrying: false }), 2)
        for (const name of ['cancel', 'terminate']) assert.equal(await batch(name, { [name]: 'own' }), 0)
        assert.equal(await batch('retry', { retry: true }, true), 1)
        await isAt(3, 'elsewhere')
        assert.equal(await batch('end', { terminate: 'hopeless' }, true), 1)
        await until(async () => (await retryingTrees(runtime)) === 0 || undefined)
      },
    )

    await t.test('a repeated or stale quarantine, release or erasure changes nothing', async () => {
      const handle = runtime.actor(bill, 'b')
      const read = async () => (await http('/actors/bill/b')).actor
      const seen = async () => {
        const { at } = await read()
        await until(async () => Date.now() > at + 5 || undefined)
        return `seenAt=${at}`
      }
      const press = (verb: string) =>
        http(`/actors/bill/b/${verb}`, verb.startsWith('q') ? { reason: 'odd' } : {})
      await handle.start({ total: 1, name: 'ann' })
      const quarantine = `quarantine?${await seen()}&commandId=1`
      await press(quarantine)
      const release = `release?${await seen()}&commandId=1`
      await press(release)
      assert.equal((await press(quarantine)).duplicate, true)
      assert.equal((await read()).quarantine, undefined)
      await handle.quarantine('another')
      assert.equal((await press(release)).duplicate, true)
      assert.match((await press(`${release}2`)).error.message, /was quarantined again/)
      assert.equal((await read()).quarantine.reason, 'another')
      const erase = `erase?${await seen()}`
      assert.deepEqual([(await press(erase)).existed, (await press(erase)).existed], [true, false])
      await handle.start({ total: 2, name: 'bob' })
      for (const stale of [erase, quarantine, release])
        assert.match((await press(stale)).error.message, /was started again/)
      assert.equal((await read()).seq, 1)
    })

    await t.test('the parts of an input that its schema would convert twice are named', async () => {
      for (const [key, more, expected] of [
        ['c', {}, 'total'],
        ['d', { tags: 'a,b' }, ''],
      ] as const) {
        await runtime.actor(bill, key).start({ total: 1, name: ' ann ', ...more })
        const { definition } = await http(`/types/bill?ofActor=bill/${key}&withConverted=true`)
        assert.deepEqual(definition.convertedInput, [expected])
      }
    })
  })

test('pages from the tables have each root of a retrying child once, also if its key begins other keys', async t => {
  const { path, remove } = temporaryDirectory()
  let runtime = await createRuntime({ authorize: () => true, ...options, path })
  t.after(() => runtime.stop().then(remove))
  const keys = ['a', ...Array.from({ length: 270 }, (_, at) => `a-${at}`), 'b'].sort()
  await Promise.all(keys.map(key => runtime.actor(order, key).start('failing')))
  await until(async () => (await retryingTrees(runtime)) === keys.length || undefined)
  await runtime.stop()
  runtime = await createRuntime({ authorize: () => true, ...options, path })
  const found: string[] = []
  for (let page = 0; page < 3; page++) {
    const { actors } = await request(
      runtime,
      `/actors?retrying=true&withChildren=true&limit=100${page ? `&after=order/${found.at(-1)}` : ''}`,
    )
    found.push(...actors.map(({ key }: { key: string }) => key))
  }
  assert.deepEqual(found, keys)
  assert.equal(await retryingTrees(runtime), keys.length)
  assert.equal((await request(runtime, '/states/order')).states[0].retrying, keys.length)
})
