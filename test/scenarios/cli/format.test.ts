/** `perdure format` on data directories, and the format and hold of what is backed up, restored or moved. */
import assert from 'node:assert/strict'
import { copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { readClusterManifest } from '#runtime/hosts/backup/backup-format.ts'
import { createRuntime, type Runtime, type RuntimeOptions } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { SCHEMA_OF_2_0, SCHEMA_OF_FORMAT_14, schemaAt } from '#test/support/earlier-schemas.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { restoreAndResume } from '#test/support/restores.ts'
import { testLimits } from '#test/support/timeouts.ts'
import { untilEqual } from '#test/support/until.ts'
import { counter } from './counter.ts'
import { perdure } from './in-process.ts'

const ACTORS = fileURLToPath(new URL('./counter.ts', import.meta.url))
const HELD = { written: 13, isHeld: true, schema: SCHEMA_OF_2_0 }
const NOT_HELD = { written: 13, isHeld: false, schema: SCHEMA_OF_2_0 }
const RAISED = { written: 14, isHeld: false, schema: SCHEMA_OF_FORMAT_14 }

async function run(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await perdure(undefined, ...words)
  assert.equal(code, 0, stdout + stderr)
  return stdout + stderr
}

async function formatOf(...source: string[]) {
  const { written, heldSince } = JSON.parse(await run('format', '--json', ...source))
  return { written, isHeld: heldSince !== undefined }
}

function add(runtime: Pick<Runtime, 'actor'>, key = 'a'): Promise<unknown> {
  return runtime.actor(counter, key).send({ type: 'add' })
}

/** The directory `data` has two actors in format 13, as release 2.0 leaves it. */
async function setUp(t: TestContext) {
  const { path, remove } = temporaryDirectory()
  const started: Runtime[] = []
  t.after(async () => {
    await Promise.all(started.map(runtime => runtime.stop()))
    remove()
  })
  const at = (name: string) => join(path, name)
  await using earlier = new VirtualTimeRuntime({ actors: [counter], format: () => 13 })
  await Promise.all([add(earlier, 'a'), add(earlier, 'b')])
  await earlier.backup(at('earlier'))
  await restoreAndResume(at('earlier'), at('data'))
  async function start(name: string, options: Partial<RuntimeOptions> = {}): Promise<Runtime> {
    const limits = { ...testLimits, leaveMsMax: 100, formatWaitMs: 1 }
    const runtime = await createRuntime({ actors: [counter], path: at(name), limits, ...options })
    started.push(runtime)
    return runtime
  }
  const stateOf = async (name: string) => ({
    ...(await formatOf('--path', at(name))),
    schema: schemaAt(at(name)),
  })
  return { at, start, stateOf }
}

test('a test runtime writes format 14', async () => {
  await using runtime = new VirtualTimeRuntime({ actors: [counter] })
  await add(runtime)
  assert.equal(schemaAt(runtime.directory), SCHEMA_OF_FORMAT_14)
})

test('a runtime raises the format when it starts, and a hold then comes too late', async t => {
  const { at, start, stateOf } = await setUp(t)
  assert.match(await run('format', '--path', at('data')), /gets format 14 when a runtime .* next starts/)
  await assert.rejects(start('data', { paused: true, time: 'event' }), /cannot be paused/)
  assert.deepEqual(await stateOf('data'), NOT_HELD)

  await start('data')
  assert.deepEqual(await stateOf('data'), RAISED)
  assert.match(await run('format', 'hold', '--path', at('data')), /too late .* cannot read format 14/)
})

test('a held directory keeps its format until the first start after the release', async t => {
  const { at, start, stateOf } = await setUp(t)
  assert.doesNotMatch(await run('format', 'hold', '--path', at('data')), /warning|next starts/)
  const held = await start('data')
  await add(held)
  assert.deepEqual(await stateOf('data'), HELD)
  assert.match(await run('doctor', '--path', at('data')), /format +held at 13 since /)

  assert.match(await run('format', 'release', '--path', at('data')), /next starts/)
  await add(held)
  await held.stop()
  assert.deepEqual(await stateOf('data'), NOT_HELD)
  assert.doesNotMatch(await run('doctor', '--path', at('data')), /held at/)
  await add(await start('data'))
  assert.deepEqual(await stateOf('data'), RAISED)
})

test('a damaged hold refuses the start, and leaves the directory free', async t => {
  const { at, start, stateOf } = await setUp(t)
  writeFileSync(join(at('data'), 'format-hold.json'), '{')
  await assert.rejects(start('data'), { code: 'JournalCorrupt', message: /format-hold.json is damaged/ })
  assert.equal(schemaAt(at('data')), SCHEMA_OF_2_0)
  await run('format', 'release', '--path', at('data'))
  await start('data')
  assert.deepEqual(await stateOf('data'), RAISED)
})

test('commands on a stopped directory keep its format', async t => {
  const { at, start, stateOf } = await setUp(t)
  for (const [round, expected] of [NOT_HELD, RAISED].entries()) {
    const commands = [
      ['doctor'],
      ['backup', at(`backup-${round}`)],
      ['quarantine', 'counter/a', 'a test'],
      ['release', 'counter/a'],
      ['erase', 'counter/b'],
      ['pause'],
      ['resume'],
      ['compact'],
    ]
    for (const words of commands) await run(...words, '--path', at('data'))
    await run('verify', at('data'), '--actors', ACTORS)
    assert.deepEqual(await stateOf('data'), expected)
    assert.equal(schemaAt(at(`backup-${round}`)), expected.schema)
    await (await start('data')).stop()
  }
})

test('a hold survives a backup, and a copy of the journal alone, which is all that a replica has', async t => {
  const { at, start, stateOf } = await setUp(t)
  await run('format', 'hold', '--path', at('data'))
  await run('backup', at('before the start'), '--path', at('data'))
  await run('restore', at('before the start'), at('restored'))
  assert.deepEqual(await stateOf('restored'), HELD)

  await (await start('restored')).backup(at('after the start'))
  copyFileSync(join(at('after the start'), 'journal.db'), at('replica.db'))
  await run('restore', at('replica.db'), at('from the replica'))
  await add(await start('from the replica'))
  assert.deepEqual(await stateOf('from the replica'), HELD)
})

test('a move keeps the format and the hold, and a release raises the journals of owner and standby', async t => {
  const { at, start, stateOf } = await setUp(t)
  const { url: servers } = await serverFor(t)
  const inCluster = (name: string) => ['--nats', servers, '--cluster-name', name]
  await run('format', 'hold', '--path', at('data'))
  await (await start('data')).stop()
  await run('backup', at('retired'), '--retire', '--path', at('data'))
  await run('restore', at('retired'), '--move', '--shards', '1', ...inCluster('moved'))
  const cluster = { servers, name: 'moved' }
  const [member] = [await start('a', { cluster }), await start('b', { cluster })]
  const shards = ['a', 'b'].map(name => join(at(name), 'shard-0'))
  const advisesNats = async () =>
    (await perdure(undefined, 'format', 'hold', '--path', at('a'))).stderr.includes('with --nats')
  await untilEqual(advisesNats, true)

  for (const [round, { schema, ...format }] of [HELD, RAISED].entries()) {
    await untilEqual(() => formatOf(...inCluster('moved')), format)
    // A member learns of the new format a little later than the command line.
    await untilEqual(async () => {
      await add(member)
      return shards.map(schemaAt)
    }, [schema, schema])
    const backup = at(`backup-${round}`)
    await run('backup', backup, ...inCluster('moved'))
    assert.deepEqual(
      [readClusterManifest(backup)?.format, schemaAt(join(backup, 'shard-0'))],
      [format.written, schema],
    )
    await run('restore', backup, at(`restored-${round}`))
    assert.deepEqual(await stateOf(`restored-${round}`), { ...format, schema })
    await run('restore', backup, ...inCluster(`restored-${round}`))
    assert.deepEqual(await formatOf(...inCluster(`restored-${round}`)), format)
    await run('format', 'release', ...inCluster('moved'))
  }
})
