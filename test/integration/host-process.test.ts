/** What a host may do to its own process. Each program runs in a new one. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync } from 'node:fs'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { BackupFixture } from '#test/support/bank.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { testLimits } from '#test/support/timeouts.ts'

const IMPORTS = `
  import { createRuntime } from '${new URL('../../runtime/index.ts', import.meta.url)}'
  import { person } from '${new URL('../support/note-taker.ts', import.meta.url)}'`

const run = (cwd: string, program: string) =>
  promisify(execFile)(process.execPath, ['--input-type=module', '-e', `${IMPORTS}\n${program}`], { cwd })

test('a runtime keeps its data directory when the working directory changes', async t => {
  const fixture = await BackupFixture.open(t, [])
  mkdirSync(fixture.path('other/data'), { recursive: true })
  const program = `
    const runtime = await createRuntime({ actors: [person] })
    process.chdir('other')
    await runtime.pause()
    await runtime.actor(person, 'ann').send({ type: 'NOTE', text: 'moved' })
    await runtime.stop()`
  await run(fixture.path('.'), program)
  assert.ok(existsSync(fixture.path('data/paused.json')))
  assert.deepEqual(readdirSync(fixture.path('other/data')), [])
})

test('a runtime is refused where the prototype of errors is frozen', async t => {
  const fixture = await BackupFixture.open(t, [])
  const program = `
    Object.freeze(Error.prototype)
    await createRuntime({ actors: [person] }).then(
      runtime => runtime.stop(),
      error => console.log(error.name, error.code, error.message),
    )`
  const { stdout } = await run(fixture.path('.'), program)
  assert.match(stdout, /^SetupError Unsupported .*frozen Error\.prototype/)
})

test('a member starts in a process with --input-type', async t => {
  const fixture = await BackupFixture.open(t, [])
  const { url } = await serverFor(t)
  const options = { cluster: { servers: url, shards: 1 }, limits: testLimits }
  const program = `
    const runtime = await createRuntime({ actors: [person], ...${JSON.stringify(options)} })
    console.log('joined')
    await runtime.stop()`
  assert.match((await run(fixture.path('.'), program)).stdout, /joined/)
})
