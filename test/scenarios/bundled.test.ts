/**
 * A service that esbuild bundles into one file, with only better-sqlite3 beside it. The journal's threads have no
 * separate program files there.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

const project = join(dirname(fileURLToPath(import.meta.url)), '..', '..')
const run = promisify(execFile)

const SERVICE = `
import { createRuntime, defineMachine } from 'perdure'
import { setup } from 'xstate'

const machine = setup({}).createMachine({ id: 'light', initial: 'red', states: { red: { on: { GO: 'green' } }, green: {} } })
const light = defineMachine({ machine, version: '1' })

async function main(path) {
  const runtime = await createRuntime({ actors: [light], path })
  const actor = runtime.actor(light, 'l')
  await actor.start(undefined)
  // A listener that throws has something written to the log.
  actor.subscribe(() => { throw new Error('no listener') })
  const { snapshot } = await actor.ask({ type: 'GO' })
  console.log(snapshot.value)
  await runtime.stop()
}
main(process.argv[2])
`

const KILLED_SERVICE = `
import { activity, createRuntime, defineWorkflow } from 'perdure'

const write = activity(({ log }) => {
  for (let n = 0; n < 2_000; n++) log.info({ n, text: 'x'.repeat(1_000) }, 'many')
  process.kill(process.pid, 'SIGKILL')
})
const job = defineWorkflow({ type: 'job', version: '1', actors: { write }, *run({ write }) { yield* write() } })
createRuntime({ actors: [job], path: process.argv[2] }).then(runtime => runtime.actor(job, 'j').start())
`

suite('a bundled service', () => {
  const folder = mkdtempSync(join(tmpdir(), 'perdure-bundled-'))
  after(() => rmSync(folder, { recursive: true, force: true, maxRetries: 20 }))

  mkdirSync(join(folder, 'node_modules'))
  symlinkSync(join(project, 'node_modules', 'better-sqlite3'), join(folder, 'node_modules', 'better-sqlite3'))

  async function bundled(file: string, external: string[], contents = SERVICE): Promise<string> {
    const outfile = join(folder, file)
    await build({
      stdin: { contents, resolveDir: project },
      bundle: true,
      platform: 'node',
      format: file.endsWith('.mjs') ? 'esm' : 'cjs',
      external,
      outfile,
      logLevel: 'error',
      // A user's service does not have this project's path mappings.
      tsconfigRaw: {},
    })
    return outfile
  }

  for (const file of ['service.mjs', 'service.cjs'])
    test(`runs as ${file}`, async () => {
      const service = await bundled(file, ['better-sqlite3'])
      const { stdout, stderr } = await run(process.execPath, [service, `${service}-data`], {
        timeout: TIMEOUT_MS,
      })
      assert.equal(stdout, 'green\n')
      assert.match(stderr, /"msg":"[^"]*listener/)
    })

  test('loses no line of its log when it is killed', async () => {
    const service = await bundled('killed.mjs', ['better-sqlite3'], KILLED_SERVICE)
    const options = { timeout: TIMEOUT_MS, maxBuffer: 2 ** 24 }
    const { stderr } = await run(process.execPath, [service, `${service}-data`], options).catch(
      killed => killed,
    )
    assert.equal(stderr.match(/"msg":"many"/g)?.length, 2_000)
  })

  test('that includes better-sqlite3 fails, and names the esbuild option that fixes it', async () => {
    const service = await bundled('whole.cjs', [])
    await assert.rejects(run(process.execPath, [service, `${service}-data`], { timeout: TIMEOUT_MS }), {
      code: 1,
      stderr: /NativeModuleMissing.*serverExternalPackages.*--external:better-sqlite3/s,
    })
  })
})

test('a program that imports only definitions is bundled without the runtime', async () => {
  const { outputFiles } = await build({
    stdin: {
      contents: "export { activity, defineMachine, defineWorkflow, step } from 'perdure'",
      resolveDir: project,
    },
    bundle: true,
    minify: true,
    platform: 'node',
    format: 'esm',
    external: ['better-sqlite3'],
    write: false,
    tsconfigRaw: {},
  })
  const { length } = outputFiles[0]!.contents
  assert.ok(length < 800_000, `${length} bytes`)
})
