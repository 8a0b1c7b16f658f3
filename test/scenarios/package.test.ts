/** The package as it is installed: what it contains, and where it refuses to run. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { promisify } from 'node:util'
import { buildSync } from 'esbuild'
import { root } from '#test/support/root.ts'

const run = promisify(execFile)
const bundle = join(root, 'dist/bundle')
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const folder = mkdtempSync(join(tmpdir(), 'perdure-package-'))
after(() => rmSync(folder, { recursive: true, force: true, maxRetries: 20 }))

/** A project with a copy of the package, since a link would resolve to this checkout's dependencies. */
function project(name: string, ...without: string[]): string {
  const modules = join(folder, name, 'node_modules')
  cpSync(bundle, join(modules, 'perdure/dist/bundle'), {
    recursive: true,
    filter: file => !file.endsWith('.map'),
  })
  cpSync(join(root, 'package.json'), join(modules, 'perdure/package.json'))
  for (const one of readdirSync(join(root, 'node_modules')))
    if (!without.includes(one) && one !== 'perdure')
      symlinkSync(join(root, 'node_modules', one), join(modules, one))
  writeFileSync(join(folder, name, 'package.json'), '{ "type": "module" }')
  return join(folder, name)
}

const cwd = project('plain')

test('it loads under node -e', async () => {
  const program = "import('perdure').then(({ defineWorkflow }) => console.log(typeof defineWorkflow))"
  assert.equal((await run(process.execPath, ['-e', program], { cwd })).stdout, 'function\n')
})

test('an import of the package loads few of its own files', () => {
  const { metafile } = buildSync({
    entryPoints: [join(bundle, 'index.js')],
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    metafile: true,
    write: false,
    logLevel: 'error',
  })
  const loaded = new Set(Object.values(metafile.outputs).map(({ entryPoint }) => entryPoint!))
  for (const file of loaded)
    for (const { path, kind, external } of metafile.inputs[file]!.imports)
      if (kind === 'import-statement' && !external) loaded.add(path)
  assert.ok(loaded.size > 1 && loaded.size <= 24, `${loaded.size} files`)
})

test('the demo and shell completion run without the development packages', async () => {
  const { devDependencies, peerDependencies } = manifest
  const absent = Object.keys(devDependencies).filter(name => !(name in peerDependencies))
  const cwd = project('production', '@bomb.sh', ...absent)
  const perdure = (...args: string[]) =>
    run(process.execPath, ['node_modules/perdure/dist/bundle/main.js', ...args], { cwd })
  assert.match((await perdure('demo', '--orders', '5')).stdout, /delivered/)
  assert.match((await perdure('complete', '--', 'doc')).stdout, /^doctor/)
})

test('with source maps, a stack trace names the source files', async () => {
  const program = "import('perdure').then(({ createRuntime }) => createRuntime({ actros: [] }))"
  await assert.rejects(run(process.execPath, ['--enable-source-maps', '-e', program], { cwd: root }), {
    stderr: /at .*runtime\/[\w/-]+\.ts:\d+:\d+/,
  })
})

test('it has the license of each library that it bundles', () => {
  const read = (ending: string) =>
    readdirSync(bundle).flatMap(name =>
      name.endsWith(ending) ? readFileSync(join(bundle, name), 'utf8') : [],
    )
  const sources: string[] = read('.js.map').flatMap(map => JSON.parse(map).sources)
  const bundled = new Set(sources.flatMap(one => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(one)?.[1] ?? []))
  assert.ok(bundled.has('msgpackr'))
  assert.ok(manifest.files.includes('THIRD-PARTY-NOTICES.txt'))
  const notices = readFileSync(join(root, 'THIRD-PARTY-NOTICES.txt'), 'utf8')
    .split(/^-{80}\n\n/m)
    .slice(1)
  assert.deepEqual(
    [...bundled, 'elkjs'].filter(name => !notices.some(one => one.startsWith(`${name} `))),
    [],
  )
  for (const notice of notices) assert.match(notice, /\nSource: .*\n\n\S/)
})

test("a runtime is refused under Node's permission model", async () => {
  const known = process.allowedNodeEnvironmentFlags
  const flags = [
    known.has('--permission') ? '--permission' : '--experimental-permission',
    '--allow-fs-read=*',
  ]
  const program = "import('perdure').then(({ createRuntime }) => createRuntime({ actors: [] }))"
  await assert.rejects(run(process.execPath, [...flags, '-e', program], { cwd }), {
    stderr: /SetupError: .*--permission.*code: 'Unsupported'/s,
  })
})

test('a runtime is refused where the built-in objects are frozen', async () => {
  const program = "import('perdure').then(({ createRuntime }) => createRuntime({ actors: [] }))"
  await assert.rejects(run(process.execPath, ['--frozen-intrinsics', '-e', program], { cwd }), {
    stderr: /SetupError: .*has frozen Math, Error: .*--frozen-intrinsics.*code: 'Unsupported'/s,
  })
})

test('a runtime is refused where every object inherits an enumerable property', async () => {
  const program = `import('perdure').then(({ createRuntime, defineWorkflow }) => {
    const actors = [defineWorkflow({ type: 'idle', version: '1', *run() {} })]
    Object.prototype.extend = () => {}
    return createRuntime({ actors, path: 'extended' })
  })`
  await assert.rejects(run(process.execPath, ['-e', program], { cwd }), {
    stderr: /SetupError: .*added extend to Object\.prototype.*code: 'Unsupported'/s,
  })
})

test('a runtime is refused under flags that SQLite cannot work with', async () => {
  const program = `import('perdure').then(({ createRuntime, defineWorkflow }) =>
    createRuntime({ actors: [defineWorkflow({ type: 'idle', version: '1', *run() {} })], path: 'flags' }))`
  for (const flag of ['--no-addons', '--disallow-code-generation-from-strings']) {
    // Version 12 of better-sqlite3 generates no code.
    if (
      flag !== '--no-addons' &&
      createRequire(import.meta.url)('better-sqlite3/package.json').version < '13'
    )
      continue
    await assert.rejects(run(process.execPath, [flag, '-e', program], { cwd }), {
      stderr: new RegExp(`SetupError: .*${flag}.*code: 'Unsupported'`, 's'),
    })
  }
})

test('with frozen prototypes a workflow runs, and a stop that cannot be done suspends it', async () => {
  const program = `
    import { defineWorkflow } from 'perdure'
    import { createTestRuntime } from 'perdure/testing'
    Object.freeze(Map.prototype)
    Object.freeze(Object.getPrototypeOf(function* () {}).prototype)
    const seat = defineWorkflow({ type: 'seat', version: '1', *run({ receive }) { yield* receive('GO'); return new Date().constructor === Real } })
    const [Real, warnings] = [Date, []]
    const runtime = await createTestRuntime({ actors: [seat], logger: { warn: (_, text) => warnings.push(text), error() {} } })
    console.log(warnings.filter(text => text.includes('frozen')).length)
    const [canceled, handle] = ['a', 'b'].map(key => runtime.actor(seat, key))
    await Promise.all([canceled.start(), handle.start()])
    await canceled.cancel('x')
    await canceled.output().catch(error => console.log(error.message.includes('frozen the prototype of generators')))
    await handle.send({ type: 'GO' })
    console.log(await handle.output(), new Date().constructor === Date)
    await runtime.stop()`
  const { stdout } = await run(process.execPath, ['--input-type=module', '-e', program], { cwd })
  assert.equal(stdout, '2\ntrue\ntrue true\n')
})

test('objects that are frozen after the start neither turn a cancellation into an error nor stop the clock', async () => {
  const program = `
    import { defineWorkflow } from 'perdure'
    import { createTestRuntime } from 'perdure/testing'
    const seat = defineWorkflow({ type: 'seat', version: '1', *run({ sleep }) { try { yield* sleep('1d') } catch {} } })
    const runtime = await createTestRuntime({ actors: [seat], logger: { warn() {}, error() {} } })
    const [first, second] = ['a', 'b'].map(key => runtime.actor(seat, key))
    const globals = () => [Date, Date.prototype.constructor, Math.random, crypto.randomUUID]
    const before = globals()
    await first.start()
    Object.freeze(Error)
    await first.cancel('the customer has left')
    console.log((await first.getSnapshot()).status)
    Object.freeze(Math)
    await second.start().catch(error => console.log(error.message.includes('read only')))
    console.log(globals().every((one, index) => one === before[index]))
    await runtime.stop()`
  const { stdout } = await run(process.execPath, ['--input-type=module', '-e', program], { cwd })
  assert.equal(stdout, 'stopped\ntrue\ntrue\n')
})

test('an XState outside of the range is named with the command for the right one, even if it lacks all exports', async () => {
  const other = project('other-xstate', 'xstate')
  const xstate = join(other, 'node_modules/xstate')
  mkdirSync(xstate)
  writeFileSync(join(xstate, 'index.js'), '')
  for (const version of ['4.38.3', '5.9.1', '5.27.0', '6.0.0']) {
    writeFileSync(join(xstate, 'package.json'), JSON.stringify({ version, type: 'module', main: 'index.js' }))
    await assert.rejects(run(process.execPath, ['-e', "import('perdure')"], { cwd: other }), {
      stderr: new RegExp(
        `XState ${version} is installed.* npm install xstate@\\${manifest.peerDependencies.xstate}\n`,
      ),
    })
  }
})

test('the commands of the manual install an XState within the range', () => {
  const pages = readdirSync(join(root, 'docs'), { recursive: true }).flatMap(name =>
    String(name).endsWith('.md') ? `docs/${name}` : [],
  )
  const named = ['README.md', 'examples/deploy/Dockerfile', ...pages].flatMap(file =>
    [
      ...readFileSync(join(root, file), 'utf8').matchAll(
        /(?:npm install|pnpm add|yarn add) .*?\b(xstate[^\s`]*)/g,
      ),
    ].map(([, spec]) => spec),
  )
  assert.deepEqual(new Set(named), new Set([`xstate@${manifest.peerDependencies.xstate}`]))
})

test('what a project exports compiles with declarations', async () => {
  cpSync(join(root, 'test/support/exported'), cwd, { recursive: true })
  const compilerOptions = {
    module: 'nodenext',
    strict: true,
    types: ['node'],
    skipLibCheck: true,
    declaration: true,
  }
  writeFileSync(join(cwd, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['*.ts'] }))
  const { stdout } = await run(join(root, 'node_modules/.bin/tsc'), [], { cwd }).catch(error => error)
  assert.equal(stdout, '')
})

test("a page's bundler can leave out the parts that it does not use", () => {
  const { outputFiles } = buildSync({
    entryPoints: [join(bundle, 'react.js')],
    bundle: true,
    minify: true,
    format: 'esm',
    external: ['react'],
    write: false,
  })
  const { length } = outputFiles[0]!.contents
  // The whole client takes about 50 KB.
  assert.ok(length < 13_000, `the hooks take ${length} bytes`)
})
