/** After a start, the deploy pass lists each waiting actor that cannot continue, without any command for that actor. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { createMachine } from 'xstate'
import { openJournal } from '#journal/index.ts'
import type { EmbeddedRuntime } from '#runtime/hosts/embedded/embedded-runtime.ts'
import {
  type AnyDefinition,
  createRuntime as createRuntimeWithThread,
  defineMachine,
  defineWorkflow,
} from '#runtime/index.ts'
import { Deploys } from '#test/support/edited-code.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { parcelWith } from '#test/support/parcels.ts'
import { createRuntime } from '#test/support/runtime-here.ts'
import { until } from '#test/support/until.ts'

function claimIn(state: string, options: object = {}): AnyDefinition {
  const states = { [state]: { on: { APPROVE: 'paid' } }, paid: {} }
  return defineMachine({
    machine: createMachine({ id: 'claim', initial: state, states }),
    version: '1',
    ...options,
  })
}

const keysUpTo = (count: number) => Array.from({ length: count }, (_, index) => `k${1000 + index}`)

async function withWaiting(t: TestContext, definition: AnyDefinition, count: number): Promise<Deploys> {
  const site = new Deploys(t)
  await site.deploy(definition)
  await Promise.all(keysUpTo(count).map(key => site.actor(key).start(undefined, { id: 'start' })))
  await site.runtime.advance(0)
  return site
}

const suspendedCount = async (site: Deploys) =>
  (await site.runtime.problems()).reduce(
    (sum, { kind, count }) => sum + (kind === 'suspended' ? count : 0),
    0,
  )

const BREAKING_DEPLOYS = [
  ['a removed state', claimIn('review'), claimIn('adjudication'), /does not fit the edited claim@1/],
  ['a missing version', claimIn('review'), claimIn('review', { version: '2' }), /claim@1, which is missing/],
  ['a changed constant', parcelWith(['charge']).parcel, parcelWith(['mail', 'charge']).parcel, /'charge/],
] as const

for (const [change, before, after, error] of BREAKING_DEPLOYS)
  test(`all actors that ${change} breaks are listed, also after a crash, and a rollback resumes them`, async t => {
    const site = await withWaiting(t, before, 150)
    await site.deploy(after)
    assert.equal(await suspendedCount(site), 150)
    assert.match(site.suspension(`${before.type}/k1149`), error)
    const { position } = site.runtime.engine.shard.journal
    await site.runtime.crash()
    assert.deepEqual(
      [await suspendedCount(site), site.runtime.engine.shard.journal.position],
      [150, position],
    )
    await site.deploy(before)
    assert.deepEqual([await site.problems(), site.differences()], [[], []])
  })

test('an edit that all actors survive commits nothing', async t => {
  const site = await withWaiting(t, claimIn('review'), 3)
  const states = { review: { on: { REJECT: 'rejected' } }, rejected: {} }
  await site.deploy(
    defineMachine({ machine: createMachine({ id: 'claim', initial: 'review', states }), version: '1' }),
  )
  const { journal } = site.runtime.engine.shard
  assert.deepEqual([journal.position, journal.passProgress(), site.logged], [3, undefined, []])
})

test('a batch upgrades the actors that the pass has suspended for their missing version', async t => {
  const site = await withWaiting(t, claimIn('review'), 3)
  const next = claimIn('adjudication', {
    version: '2',
    migrate: () => ({ value: 'adjudication', context: {} }),
  })
  await site.deploy(next)
  const batch = await site.runtime.batch('upgrade', next, { version: '1' }, { upgrade: true })
  await site.runtime.advance(0)
  assert.deepEqual([(await batch.output()).applied, await site.problems()], [3, []])
  assert.equal((await site.state('k1000')).value, 'adjudication')
})

/** Calls `onReplay` with the key of each run that is replayed. */
function watchedRuns(onReplay: (key: string) => void = () => {}): AnyDefinition {
  return defineWorkflow({
    type: 'request',
    version: '1',
    *run({ receive, key }) {
      onReplay(key)
      // A run with a timer is replayed only once. This timer is not due in real time either.
      yield* receive('APPROVE', { timeoutMs: '36500d' })
    },
  })
}

test('a pass that is interrupted continues at its place, and then visits the earlier actors again', async t => {
  const site = await withWaiting(t, watchedRuns(), 200)
  await site.deploy(
    watchedRuns(key => {
      if (key === 'k1140') site.runtime.engine.shard.host.kill()
    }),
  )
  const visited = new Set<string>()
  await site.deploy(watchedRuns(key => void visited.add(key)))
  const keys = keysUpTo(200)
  assert.deepEqual([...visited], [...keys.slice(128), ...keys.slice(0, 128)])
})

test('the pass visits a page only once its place is in the file, where it survives a kill', async t => {
  const site = await withWaiting(t, watchedRuns(), 200)
  await site.runtime.stop()
  const storedPlaces = new Map<string, string | undefined>()
  using file = openJournal({ path: site.path, readOnly: true })
  const watched = watchedRuns(key => {
    if (!['k1000', 'k1064', 'k1128'].includes(key)) return
    storedPlaces.getOrInsertComputed(key, () => file.passProgress()?.after.split('/').at(-1))
  })
  await using runtime = await createRuntimeWithThread({ actors: [watched], path: site.path })
  const { shard } = runtime as EmbeddedRuntime
  await until(() => shard.host.deployPass.view() === undefined || undefined)
  assert.deepEqual([...storedPlaces.values()], ['', 'k1063', 'k1127'])
})

test('the pass leaves most of the time to commands, and `doctor` shows how far it has come', async t => {
  const site = await withWaiting(t, watchedRuns(), 40)
  await site.runtime.stop()
  // The pause holds the pass back until commands arrive.
  const pausing = await createRuntime({ actors: [watchedRuns()], path: site.path })
  await pausing.pause()
  await pausing.stop()
  const REPLAY_MS = 5
  const visitedAt = new Map<string, number>()
  const slow = watchedRuns(key => {
    if (!key.startsWith('k')) return
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, REPLAY_MS)
    visitedAt.getOrInsert(key, process.uptime() * 1_000)
  })
  await using runtime = await createRuntime({ actors: [slow], path: site.path })
  const finding = async () =>
    (await (runtime as EmbeddedRuntime).api.doctor()).find(({ about }) => about === 'deploy pass')?.found
  let started = 0
  const sendCommand = () => runtime.actor(slow, `a${started++}`).start(undefined as never)
  assert.match((await finding()) ?? '', /^has checked 0 of 40 waiting actors since /)
  await sendCommand()
  await runtime.resume()
  await until(() => sendCommand().then(async () => (await finding()) === undefined || undefined))
  assert.equal(visitedAt.size, 40)
  // A busy machine can only make the pass slower.
  assert.ok(Math.max(...visitedAt.values()) - Math.min(...visitedAt.values()) > 2 * 39 * REPLAY_MS)
})

test('an actor whose replay kills the process is suspended, and the pass gets past it', t => {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  const program = fileURLToPath(import.meta.resolve('#test/support/fatal-replay-program.ts'))
  const isKilled = (mode: string) => spawnSync(process.execPath, [program, mode, path]).signal === 'SIGKILL'
  assert.equal(isKilled('start'), false)
  let kills = 0
  while (kills < 10 && isKilled('fatal')) kills++
  assert.deepEqual([kills, isKilled('fatal')], [3, false])
  const journal = openJournal({ path, readOnly: true })
  t.after(() => journal.close())
  const errorOf = (key: string) => journal.read(`request/${key}`)?.record.quarantine?.suspension?.error.name
  assert.deepEqual([errorOf('a'), errorOf('fatal'), errorOf('z')], [undefined, 'Poisonous', undefined])
})
