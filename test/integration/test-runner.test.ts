/** The test runner reports every way in which a test file can fail, and still runs the other files. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { sourceRoot } from '#test/support/source-root.js'

interface Result {
  readonly type: string
  readonly path?: readonly string[]
  readonly why?: string
  readonly line?: string
  readonly source?: string
  readonly cpuMs?: number
}

interface Job {
  readonly source: string
  readonly compiled: string
}

type RunFiles = (run: {
  readonly queues: readonly (readonly Job[])[]
  readonly silenceMsMax: number
  readonly onResult: (result: Result) => void
}) => Promise<void>

const root = sourceRoot(dirname(fileURLToPath(import.meta.url)))

const FILES = {
  passes: `test('well', () => console.log('said'))`,
  fails: `suite('a suite', () => { test('ill', () => assert.deepEqual({ a: 1 }, { a: 2 })) })`,
  exits: `test('leaves', () => process.exit(7))`,
  hangs: `test('waits', () => { for (;;); })`,
  broken: `import './nowhere.js'`,
  late: `test('ends first', () => void setTimeout(() => { throw new Error('too late') }, 5))
    test('still runs', () => new Promise(resolve => setTimeout(resolve, 50)))`,
  hook: `test('passes', () => {}); after(() => { throw new Error('in a hook') })`,
  last: `test('well again', () => {})`,
}

test('a file that fails, exits, hangs or cannot load is reported, and the other files run', async t => {
  const folder = join(root, 'dist', `test-runner-${process.pid}`)
  mkdirSync(folder)
  t.after(() => rmSync(folder, { recursive: true, maxRetries: 20 }))
  const jobs = Object.entries(FILES).map(([source, text]) => {
    const compiled = join(folder, `${source}.mjs`)
    writeFileSync(
      compiled,
      `import assert from 'node:assert'\nimport { after, suite, test } from 'node:test'\n${text}`,
    )
    return { source, compiled }
  })
  const { runFiles } = (await import(pathToFileURL(join(root, 'test/runner/pool.mjs')).href)) as {
    runFiles: RunFiles
  }
  const results: Result[] = []
  await runFiles({ queues: [jobs], silenceMsMax: 10_000, onResult: result => results.push(result) })

  const passed = results.filter(one => one.type === 'passed').map(one => one.path?.join(' › '))
  for (const name of ['passes › well', 'late › still runs', 'last › well again'])
    assert.ok(passed.includes(name), `${name} in ${passed.join(', ')}`)
  const failures = Object.fromEntries(
    results
      .filter(one => one.type === 'failed')
      .map(({ path = [], why = '' }) => [path.join(' › '), why.split('\n')[0]]),
  )
  const { 'fails › a suite › ill': ill, 'broken › can be loaded': unloaded, ...others } = failures
  assert.match(ill ?? '', /strictly|deep-equal|deepEqual/i)
  assert.match(unloaded ?? '', /nowhere\.js/)
  assert.match(others.hook ?? '', /in a hook/)
  const late = Object.entries(others).find(([name]) => name.startsWith('after the end'))
  assert.match(late?.[1] ?? '', /too late/)
  const ends = Object.entries(others).filter(([name]) => /^(exits|hangs)/.test(name))
  assert.deepEqual(
    ends.map(([, why]) => why),
    ['its process ended with code 7', 'has made no progress for 10 s'],
  )
  assert.ok(results.some(one => one.line === 'said'))
  assert.ok(results.some(({ source, cpuMs = 0 }) => source === 'passes' && cpuMs > 0))
})

test('a named file of any suite runs with the flags of node --test', () => {
  const { NODE_TEST_CONTEXT, ...env } = process.env
  const args = ['test/integration/nats/find-server.test.ts', '--test-name-pattern', 'takes precedence']
  const { status, stdout } = spawnSync(process.execPath, ['test/run.mjs', '--no-build', ...args], {
    cwd: root,
    env,
    encoding: 'utf8',
  })
  assert.equal(status, 0, stdout)
  assert.match(stdout, /takes precedence.* pass 1\b/s)
})

test('a file can be named from its folder, and a pattern that matches none of its tests fails the run', () => {
  const { NODE_TEST_CONTEXT, ...env } = process.env
  const args = ['test/run.mjs', '--no-build', '--test-name-pattern', 'misspelled', 'sequencer.test.ts']
  const { status, stderr } = spawnSync(process.execPath, args, {
    cwd: root,
    env: { ...env, INIT_CWD: join(root, 'test/actors/util') },
    encoding: 'utf8',
  })
  assert.match(stderr, /no test has run with --test-name-pattern misspelled/)
  assert.equal(status, 1)
})

test('`npm test` and `all --rest` together run every file, and none twice with short effort', () => {
  const program = `
    import { listTests, restOf, SUITES } from './test/runner/suites.mjs'
    const stages = [...SUITES.fast, ...SUITES.all.map(restOf)]
    const efforts = path => stages.filter(stage => stage.takes(path)).map(stage => stage.effort).join('+')
    console.log([...new Set(listTests().map(efforts))].sort().join())`
  const args = ['--input-type=module', '-e', program]
  const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8' })
  assert.equal(stdout.trim(), 'full,short,short+full', stderr)
})

test('a test file that is in no suite fails the run', t => {
  const folder = mkdtempSync(join(tmpdir(), 'perdure-suites-'))
  t.after(() => rmSync(folder, { recursive: true, maxRetries: 20 }))
  for (const name of ['test/run.mjs', 'test/runner', 'scripts'])
    cpSync(join(root, name), join(folder, name), { recursive: true })
  for (const name of ['actors', 'machines', 'journal', 'cluster', 'runtime', 'test/journal', 'test/other'])
    mkdirSync(join(folder, name))
  const strays = ['journal/a.test.ts', 'test/journal/b.test.mjs', 'test/other/c.test.ts']
  for (const name of [...strays, 'test/journal/d.test.ts']) writeFileSync(join(folder, name), '')
  const { status, stderr } = spawnSync(process.execPath, [join(folder, 'test/run.mjs')], { encoding: 'utf8' })
  assert.equal(status, 1)
  assert.deepEqual(stderr.match(/\S+(?= is in no suite)/g)?.sort(), strays)
})
