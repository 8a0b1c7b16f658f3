/**
 * `perdure run` and `perdure dev` with modules as users write them: TypeScript in a separate package, which must get
 * the same instances of XState and Perdure as the runtime.
 */
import assert from 'node:assert/strict'
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, describe, it } from 'node:test'
import { fileURLToPath } from 'node:url'
import { isSoak } from '#test/support/effort.ts'
import { until } from '#test/support/until.ts'
import { perdure } from './in-process.ts'
import { Running } from './terminal.ts'

const directory = realpathSync(mkdtempSync(join(tmpdir(), 'perdure-modules-')))
const PACKAGE = new URL('../../../dist/bundle/index.js', import.meta.url)
const PROGRAM = fileURLToPath(new URL('main.js', PACKAGE))
const runs: Running[] = []

after(async () => {
  for (const one of runs) if (one.process.exitCode === null) await one.stop('SIGKILL')
  rmSync(directory, { recursive: true, force: true, maxRetries: 20 })
})

/** Starts the package's own program. With another, tsx would load the package a second time, which takes seconds. */
function started(data: string, ...args: string[]): Running {
  const one = new Running(data, args, undefined, undefined, PROGRAM)
  runs.push(one)
  return one
}

/** For tests that are not about TypeScript, since tsx doubles the cost of a start. */
const ANY_FILE = isSoak ? 'counter.ts' : 'counter.js'

/** Writes a user's package with a counter whose increment is imported from a second file, step.ts or step.js. */
function userPackage(name: string, manifest: object, file = 'counter.ts'): string {
  const path = join(directory, name)
  const isTyped = file.endsWith('ts')
  mkdirSync(join(path, 'node_modules/perdure'), { recursive: true })
  writeFileSync(join(path, 'package.json'), JSON.stringify({ name, ...manifest }))
  // Simulates an installation: a package `perdure` that re-exports this build.
  writeFileSync(
    join(path, 'node_modules/perdure/package.json'),
    JSON.stringify({ name: 'perdure', type: 'module', exports: './index.js' }),
  )
  writeFileSync(join(path, 'node_modules/perdure/index.js'), `export * from ${JSON.stringify(PACKAGE.href)}`)
  symlinkSync(xstateDirectory(), join(path, 'node_modules/xstate'))
  writeFileSync(
    join(path, file),
    `import { assign, setup } from 'xstate'
    import { defineMachine, PerdureError } from 'perdure'
    import { step } from './step.js'
    const machine = setup({
      ${isTyped ? "types: { context: {} as { n: number }, events: {} as { type: 'INC' } }," : ''}
    }).createMachine({
      id: 'counter',
      context: { n: 0 },
      on: { INC: { actions: assign({ n: ({ context }) => context.n + step }) } },
    })
    export const counter = defineMachine({ machine, version: '1', create: () => undefined })
    export const wrongKind${isTyped ? ': unknown' : ''} = PerdureError`,
  )
  if (isTyped) writeStep(path, 1)
  else writeFileSync(join(path, 'step.js'), 'export const step = 1\n')
  return join(path, file)
}

function writeStep(path: string, step: number): void {
  writeFileSync(join(path, 'step.ts'), `export const step: number = ${step}\n`)
}

function xstateDirectory(): string {
  return dirname(fileURLToPath(import.meta.resolve('xstate/package.json')))
}

async function countedBy(data: string): Promise<number> {
  const { stdout, stderr, code } = await perdure(data, 'ask', 'counter/c', 'INC', '--json')
  assert.equal(code, 0, stderr)
  return (JSON.parse(stdout) as { snapshot: { context: { n: number } } }).snapshot.context.n
}

describe('perdure run', () => {
  const kinds = [
    ['an ES module package', 'esm', { type: 'module' }, 'counter.ts'],
    ['a CommonJS package', 'cjs', {}, 'counter.ts'],
    ['a CommonJS package, as .mts', 'mts', {}, 'counter.mts'],
  ] as const
  for (const [what, name, manifest, file] of kinds)
    it(`runs TypeScript of ${what}`, async () => {
      const data = join(directory, `data-${name}`)
      const one = started(data, 'run', userPackage(name, manifest, file))
      await one.printed(/runs counter@1 on /)
      assert.equal(await countedBy(data), 1)
      const { code, stderr } = await one.stop('SIGINT')
      assert.deepEqual([code, stderr], [0, ''])
    })

  it('reports the process that holds a directory, and a port that is in use', async () => {
    const module = userPackage('held', { type: 'module' }, ANY_FILE)
    const data = join(directory, 'data-held')
    const one = started(data, 'run', module, '--http', '0')
    await one.printed(/runs counter@1 on .*\n/)
    const port = /127\.0\.0\.1:(\d+)/.exec(one.seen.stdout)?.[1] ?? ''
    const sharing = await started(join(directory, 'data-sharing'), 'run', module, '--http', port).ended()
    assert.equal(sharing.code, 3, sharing.stderr)
    assert.match(sharing.stderr, new RegExp(`^perdure: --http: cannot listen on 127.0.0.1:${port} .*\n$`))
    const other = await started(data, 'run', module).ended()
    assert.equal(other.code, 3, other.stderr)
    assert.match(other.stderr, new RegExp(`^perdure: .*${one.process.pid}.*\n$`))
    await one.stop('SIGTERM')
  })

  it("passes the module's services to activities, and lets them finish after SIGTERM with --grace", async () => {
    const module = userPackage('grace', { type: 'module' }, 'payout.js')
    writeFileSync(
      module,
      `import { once } from 'node:events'
      import { activity, defineWorkflow } from 'perdure'
      export const services = async () => ({ bank: 'paid' })
      const pay = activity(async ({ services, signal }) => {
        const signaled = once(process, 'SIGTERM')
        console.log('paying')
        await signaled
        await new Promise(setImmediate)
        console.log(signal.aborted ? 'aborted' : services.bank)
      })
      export const payout = defineWorkflow({ type: 'payout', version: '1', actors: { pay }, *run({ pay }) { yield* pay() } })`,
    )
    const data = join(directory, 'data-grace')
    const one = started(data, 'run', module, '--grace', '1h')
    await one.printed(/runs payout@1/)
    await perdure(data, 'start', 'payout/p')
    await one.printed(/paying/)
    const { code, stdout } = await one.stop('SIGTERM')
    assert.deepEqual([code, stdout.split('\n').at(-2)], [0, 'paid'])
  })
})

describe('perdure dev', () => {
  it('restarts with the same actors after an edit, and stops on SIGINT', async () => {
    const module = userPackage('dev', { type: 'module' })
    const data = join(directory, 'data-dev')
    const dev = started(data, 'dev', module, '--http', '0')
    await dev.printed(/runs counter@1 on .*HTTP at/)
    assert.equal(await countedBy(data), 1)
    writeStep(dirname(module), 10)
    await dev.printed(/runs counter@1 on [\s\S]*runs counter@1 on /)
    assert.equal(await countedBy(data), 11)
    const { code } = await dev.stop('SIGINT')
    assert.equal(code, 0)
    const { stdout } = await perdure(data, 'stats', '--json')
    assert.equal((JSON.parse(stdout) as { mode: string }).mode, 'offline', 'nothing runs on')
  })

  it('replays each workflow, and names a value that is not replayed', async () => {
    const module = userPackage('dev-replay', { type: 'module' }, ANY_FILE)
    writeFileSync(
      module,
      `import { defineWorkflow, step } from 'perdure'
      let drawn = 0
      const paying = (type, draw) =>
        defineWorkflow({ type, version: '1', *run() { yield* step('pay', async () => {}, { input: draw() }) } })
      export const steady = paying('steady', () => Math.random())
      export const fickle = paying('fickle', () => drawn++)`,
    )
    const data = join(directory, 'data-dev-replay')
    const dev = started(data, 'dev', module)
    await dev.printed(/pid \d+/)
    assert.equal((await perdure(data, 'start', 'steady/a')).code, 0)
    assert.match((await perdure(data, 'start', 'fickle/a')).stderr, /not replayed/)
    await dev.stop('SIGINT')
  })

  it('continues the actors of an edited machine under their version', async () => {
    const module = userPackage('dev-edited', { type: 'module' }, ANY_FILE)
    const data = join(directory, 'data-dev-edited')
    const dev = started(data, 'dev', module)
    await dev.printed(/pid \d+/)
    assert.equal(await countedBy(data), 1)
    writeFileSync(
      module,
      readFileSync(module, 'utf8').replace('on: {', 'on: { JUMP: { actions: assign({ n: 50 }) },'),
    )
    await dev.printed(/runs counter@1 on [\s\S]*runs counter@1 on /)
    await perdure(data, 'send', 'counter/c', 'JUMP')
    assert.equal(await countedBy(data), 51)
    await dev.stop('SIGINT')
  })

  it('restarts after a kill, and leaves no child behind', async () => {
    const module = userPackage('dev-killed', { type: 'module' }, ANY_FILE)
    const data = join(directory, 'data-dev-killed')
    const dev = started(data, 'dev', module)
    await dev.printed(/pid \d+/)
    const before = pidIn(dev)
    assert.equal(await countedBy(data), 1)
    process.kill(before, 'SIGKILL')
    await dev.printed(/pid \d+[\s\S]*pid \d+/)
    assert.equal(await countedBy(data), 2)

    const now = pidIn(dev)
    dev.process.kill('SIGKILL')
    await until(() => (isAlive(now) ? undefined : true))
  })
})

/** The pid of the process that runs the definitions, as last printed. */
function pidIn(dev: Running): number {
  return Number([...dev.seen.stdout.matchAll(/pid (\d+)/g)].at(-1)?.[1])
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}
