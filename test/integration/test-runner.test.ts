/** The test runner reports every way in which a test file can fail, and still runs the other files. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { parse } from 'yaml'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'
import { root } from '#test/support/root.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'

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
  readonly path: string
}

type RunFiles = (run: {
  readonly queues: readonly (readonly Job[])[]
  readonly silenceMsMax: number
  readonly onResult: (result: Result) => void
}) => Promise<void>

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
    const path = join(folder, `${source}.mjs`)
    writeFileSync(
      path,
      `import assert from 'node:assert'\nimport { after, suite, test } from 'node:test'\n${text}`,
    )
    return { source, path }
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

test('under the runner, the two times of a virtual clock differ, and advance together', () => {
  const clock = new VirtualClock(5_000_000)
  const elapsedMs = clock.elapsed()
  assert.notEqual(elapsedMs, clock.now())
  clock.moveTo(5_000_250)
  assert.equal(clock.elapsed(), elapsedMs + 250)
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

test('with the flags of node --test, a failed test ends the run although it has left something open', () => {
  const { NODE_TEST_CONTEXT, ...env } = process.env
  // Only the process of a test file has NODE_TEST_CONTEXT.
  const failingTest = `import { test } from 'node:test'
    if (process.env.NODE_TEST_CONTEXT)
      test('leaks', () => { setInterval(() => {}, 1000); throw new Error('failed on purpose') })`
  const flag = `--import=data:text/javascript,${encodeURIComponent(failingTest)}`
  const args = ['test/run.mjs', '--no-build', 'test/actors/util/sequencer.test.ts', flag]
  const { status, stdout } = spawnSync(process.execPath, args, {
    cwd: root,
    env,
    encoding: 'utf8',
    timeout: TIMEOUT_MS,
  })
  assert.match(stdout, /failed on purpose/)
  assert.equal(status, 1)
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

test('a flag that npm has taken for itself fails the run', () => {
  const errorOf = (args: string[], taken: object) =>
    spawnSync(process.execPath, args, { cwd: root, env: { ...process.env, ...taken }, encoding: 'utf8' })
      .stderr
  assert.match(
    errorOf(['test/run.mjs', 'test/none'], { npm_config_test_name_pattern: 'restore' }),
    /npm has taken --test-name-pattern .* 'npm test --'/,
  )
  assert.match(errorOf(['test/soak.mjs', 'none'], { npm_config_seed: '42' }), /npm has taken --seed /)
})

/** Evaluates a module in the project's root, and returns what it prints. */
function printedBy(program: string): string {
  const args = ['--input-type=module', '-e', program]
  const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: root, encoding: 'utf8' })
  assert.equal(stderr, '')
  return stdout.trim()
}

test('`npm test`, `fast --rest` and `all --rest` together run every file, and none twice with short effort', () => {
  const efforts = printedBy(`
    import { listTests, restOf, SUITES } from './test/runner/suites.mjs'
    const stages = [...SUITES.quick, ...restOf('fast'), ...restOf('all')]
    const efforts = path => stages.filter(stage => stage.takes(path)).map(stage => stage.effort).join('+')
    console.log([...new Set(listTests().map(efforts))].sort().join())`)
  assert.equal(efforts, 'full,short,short+full')
})

test('a landing runs the released tests and every file below 20 s, and leaves out some long files', () => {
  const skipped = JSON.parse(
    printedBy(`
      import { listTests, SUITES } from './test/runner/suites.mjs'
      import { secondsOf } from './test/runner/times.mjs'
      const stages = [...SUITES.short, ...SUITES.leases, ...SUITES.landing]
      const skipped = listTests().filter(path => !stages.some(stage => stage.takes(path)))
      console.log(JSON.stringify(skipped.map(path => ({ path, seconds: secondsOf(path, 'full') }))))`),
  )
  assert.ok(skipped.length > 0)
  for (const { path, seconds } of skipped)
    assert.ok(seconds >= 20 && !path.startsWith('test/released/'), path)
})

test('the parts of the soak reach every test file, and the scheduled workflow names each part', () => {
  const { names, missed } = JSON.parse(
    printedBy(`
      import { PARTS } from './test/runner/soak-parts.mjs'
      import { listTests } from './test/runner/suites.mjs'
      const all = listTests()
      const words = Object.values(PARTS).flatMap(({ round }) => all.flatMap((_, seed) => round(seed).args))
      console.log(JSON.stringify({ names: Object.keys(PARTS), missed: all.filter(path => !words.includes(path)) }))`),
  )
  assert.deepEqual(missed, [])
  const workflow = parse(readFileSync(join(root, '.github/workflows/soak.yml'), 'utf8'))
  assert.deepEqual(workflow.jobs.soak.strategy.matrix.part, names)
})

test('a part of the soak ends with its budget, and says how to repeat a failed round', t => {
  const folder = mkdtempSync(join(tmpdir(), 'perdure-soak-'))
  t.after(() => rmSync(folder, { recursive: true, maxRetries: 20 }))
  for (const name of ['test/soak.mjs', 'test/runner/npm-flags.mjs'])
    cpSync(join(root, name), join(folder, name))
  writeFileSync(
    join(folder, 'test/runner/soak-parts.mjs'),
    `const round = () => ({ args: ['-e', 'process.exit(Number(process.env.PERDURE_TEST_SEED === "7"))'] })
    export const PARTS = { coin: { minutes: 0.02, seeds: 10, round } }`,
  )
  const soak = (...args: string[]) =>
    spawnSync(process.execPath, [join(folder, 'test/soak.mjs'), ...args], { encoding: 'utf8' })
  const first = soak('coin', '--seed', '7')
  assert.equal(first.status, 1)
  const again = soak(...first.stdout.trimEnd().split(' -- ').at(-1)!.split(' '))
  assert.match(again.stdout, /^FAILED: coin, seed 7:.*^coin: 0 of 1 rounds passed/ms)
  assert.equal(soak('coin', '--seed', '8', '--minutes', '0').status, 0)
  assert.match(soak('dice').stderr, /expected one of the parts coin, found 'dice'/)
})

test('a test file that is in no suite fails the run', t => {
  const folder = mkdtempSync(join(tmpdir(), 'perdure-suites-'))
  t.after(() => rmSync(folder, { recursive: true, maxRetries: 20 }))
  for (const name of ['test/run.mjs', 'test/runner', 'scripts'])
    cpSync(join(root, name), join(folder, name), { recursive: true })
  const sources = ['actors', 'machines', 'journal', 'cluster', 'runtime', 'apps']
  for (const name of [...sources, 'test/journal', 'test/other']) mkdirSync(join(folder, name))
  const strays = ['journal/a.test.ts', 'test/journal/b.test.mjs', 'test/other/c.test.ts']
  for (const name of [...strays, 'test/journal/d.test.ts']) writeFileSync(join(folder, name), '')
  const { status, stderr } = spawnSync(process.execPath, [join(folder, 'test/run.mjs')], { encoding: 'utf8' })
  assert.equal(status, 1)
  assert.deepEqual(stderr.match(/\S+(?= is in no suite)/g)?.sort(), strays)
})
