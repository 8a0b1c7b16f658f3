/** `perdure export` and `perdure dead retry` serve several actors at once, and keep the order of each. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { UnavailableError } from '#actors/errors/errors.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import { createRuntime, defineStore } from '#runtime/index.ts'
import { sendUnawaited } from '#test/support/engine-fixture.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { perdure } from './in-process.ts'

const KEYS = Array.from({ length: 40 }, (_, n) => `k${String(n).padStart(2, '0')}`)

async function start(t: TestContext) {
  const bug = { isPresent: true }
  const list = defineStore({
    type: 'list',
    version: '1',
    store: {
      context: { items: [] as number[] },
      on: {
        add({ items }, { item }: { item: number }) {
          if (bug.isPresent) throw new Error('a bug')
          return { items: [...items, item] }
        },
      },
    },
  })
  const { path, remove } = temporaryDirectory()
  const logger = { warn() {}, error() {} }
  const runtime = (await createRuntime({ actors: [list], path, logger })) as EmbeddedRuntime
  t.after(() => runtime.stop().then(remove))
  await Promise.all(KEYS.map(key => runtime.actor(list, key).start(undefined)))
  return { runtime, path, list, bug }
}

/** Holds the requests of a verb until that many are in flight. A command that sends fewer at once never ends. */
function holdUntil(
  t: TestContext,
  { api }: EmbeddedRuntime,
  verb: 'history' | 'retryDeadLetter',
  count: number,
) {
  const serve = api[verb] as (request: object) => Promise<unknown>
  const gate = Promise.withResolvers<void>()
  const seen = { requests: 0, inFlight: 0, inFlightMax: 0, signals: new Set() }
  t.mock.method(api, verb, async (request: { signal?: AbortSignal }) => {
    seen.signals.add(request.signal)
    seen.inFlightMax = Math.max(seen.inFlightMax, ++seen.inFlight)
    if (++seen.requests === count) gate.resolve()
    await gate.promise
    return serve(request).finally(() => seen.inFlight--)
  })
  return seen
}

test('an export asks once for each short history, for 16 at a time, and writes them in order', async t => {
  const { runtime, path } = await start(t)
  const seen = holdUntil(t, runtime, 'history', 16)
  const { stdout } = await perdure(path, 'export', 'list')
  assert.deepEqual(
    stdout.match(/list\/k\d+/g),
    KEYS.map(key => `list/${key}`),
  )
  assert.deepEqual([seen.requests, seen.inFlightMax], [KEYS.length, 16])
  assert.equal(seen.signals.size, 1, 'all requests share one channel, and so its signal')
})

test('an export writes the actors before one that cannot be read, and then fails with its error', async t => {
  const { runtime, path } = await start(t)
  const { history } = runtime.api
  t.mock.method(runtime.api, 'history', async (request: { address: string }) => {
    if (request.address >= 'list/k02') throw new UnavailableError('it is away', request.address)
    return history(request)
  })
  const { stdout, stderr } = await perdure(path, 'export', 'list')
  assert.deepEqual(stdout.match(/list\/k\d+/g), ['list/k00', 'list/k01'])
  assert.match(stderr, /^perdure: .*list\/k02.*it is away.*\n$/)
})

async function makeLetters(t: TestContext) {
  const fixture = await start(t)
  const letters = KEYS.flatMap(key =>
    [1, 2, 3].map(item => sendUnawaited(fixture.runtime, `list/${key}`, { type: 'add', item })),
  )
  await Promise.allSettled(letters)
  fixture.bug.isPresent = false
  return fixture
}

test('a retry serves 32 actors at a time, and the letters of each one after another', async t => {
  const { runtime, path, list } = await makeLetters(t)
  const letters = await runtime.api.deadLetters()
  const seen = holdUntil(t, runtime, 'retryDeadLetter', 32)
  const { mock } = t.mock.method(runtime.api, 'retryDeadLetter')
  assert.match((await perdure(path, 'dead', 'retry', '--all')).stdout, /120 matched, 0 failed/)
  assert.equal(seen.inFlightMax, 32)
  const firstIds = mock.calls.slice(0, 32).map(call => call.arguments[0].id)
  const firstActors = letters.filter(({ id }) => firstIds.includes(id)).map(({ address }) => address)
  assert.equal(new Set(firstActors).size, 32)
  for (const key of KEYS)
    assert.deepEqual((await runtime.actor(list, key).getSnapshot())?.context.items, [1, 2, 3])
})

test('a retry sends no further letter once the runtime is unavailable', async t => {
  const { runtime, path } = await makeLetters(t)
  const { mock } = t.mock.method(runtime.api, 'retryDeadLetter', () =>
    Promise.reject(new UnavailableError('it is stopping')),
  )
  assert.match((await perdure(path, 'dead', 'retry', '--all')).stderr, /it is stopping/)
  assert.equal(mock.callCount(), 32)
})
