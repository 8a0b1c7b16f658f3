/**
 * Runs the compiled tests: `node test/run.mjs fast` (the loop while working: no servers, under a minute) or `all`.
 * Further arguments narrow it to sources that begin so, and `--repeat N` runs them so many times:
 * `node test/run.mjs all test/journal --repeat 20`.
 *
 * The sources say which tests there are, so what an earlier build left behind is never run; a test that was not compiled
 * is a failure, and so is a file or a run without a test. A test is slow by its folder, not by its name; how hard it tries
 * is told by `PERDURE_TEST_EFFORT` (test/support/effort.ts): `fast` is short, `all` is full. What `fast` writes it writes
 * into memory where it can; `all` has the disk. What tests write and what they measured stands in
 * `dist/test-output-all.log`, and on the terminal where a part of them was chosen. What took longest the last time begins first, so that no long file is
 * left over at the end.
 */
import { existsSync, readdirSync, readFileSync, statfsSync, writeFileSync } from 'node:fs'
import { availableParallelism, tmpdir } from 'node:os'
import { dirname, join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { runFiles } from './runner/pool.mjs'
import { Summary } from './runner/summary.mjs'

const SHARED_MEMORY_BYTES_MIN = 2 ** 30
const SLOW = ['test/scenarios/', 'test/integration/']
/** On a new checkout nobody knows yet what takes long: it is there. */
const LONG = ['test/simulation/', 'test/scenarios/', 'test/contracts/']
/** Whose tests mostly wait: for servers, for leases to run out. */
const WAITING = 'test/integration/'
const SUITES = {
  fast: {
    takes: path => !SLOW.some(folder => path.startsWith(folder)),
    effort: 'short',
    silenceMinutesMax: 5,
    inMemory: true,
  },
  all: { takes: () => true, effort: 'full', silenceMinutesMax: 15, inMemory: false },
}

const { name, prefixes, repeat } = readArguments()
const suite = SUITES[name]
if (suite === undefined) fail(`no suite '${name}': expected one of ${Object.keys(SUITES).join(', ')}`)

process.chdir(join(dirname(fileURLToPath(import.meta.url)), '..'))
// Some tests run the bundle, which `tsc` alone leaves as it was.
await import('../bundle.mjs')
const sources = readdirSync('test', { recursive: true })
  .map(path => posix.join('test', path.replaceAll('\\', '/')))
  .filter(path => path.endsWith('.test.ts') && suite.takes(path))
  .filter(path => prefixes.length === 0 || prefixes.some(prefix => path.startsWith(prefix)))
  .sort()
if (sources.length === 0) fail(`no test in '${name}' begins with ${prefixes.join(' or ') || 'test/'}`)

const missing = sources.map(compiledOf).filter(file => !existsSync(file))
if (missing.length > 0) fail(`not compiled: ${missing.join(', ')}; run 'npm run build'`)

process.env.PERDURE_TEST_EFFORT ??= suite.effort
// Hundreds of processes load the same modules: with the cache each starts in two thirds of the time.
process.env.NODE_COMPILE_CACHE ??= join(process.cwd(), 'dist/compile-cache')
if (suite.inMemory) process.env.TMPDIR ??= inMemory()
if (!process.stdout.isTTY) process.env.NO_COLOR = '1'

const timesPath = `dist/test-times-${name}.json`
const lastTimes = readTimes(timesPath)
const jobs = Array.from({ length: repeat }, () => sources)
  .flat()
  .map(source => ({ source, compiled: compiledOf(source) }))
  .sort((one, other) => lastTime(other) - lastTime(one) || isLong(other) - isLong(one))

const summary = new Summary({ isWrittenShown: prefixes.length > 0, log: `dist/test-output-${name}.log` })
await runFiles({
  queues: queuesOf(jobs),
  silenceMsMax: suite.silenceMinutesMax * 60_000,
  tell: result => summary.take(result),
})
if (!summary.end()) process.exitCode = 1
writeFileSync(timesPath, JSON.stringify({ ...lastTimes, ...summary.times }, null, 1))

function readArguments() {
  try {
    const { positionals, values } = parseArgs({
      allowPositionals: true,
      options: { repeat: { type: 'string', default: '1' } },
    })
    const [name = 'all', ...prefixes] = positionals
    const repeat = Number(values.repeat)
    if (!Number.isSafeInteger(repeat) || repeat < 1)
      fail(`--repeat: expected how many times, found '${values.repeat}'`)
    return { name, prefixes, repeat }
  } catch (error) {
    fail(error.message)
  }
}

/**
 * Two processes more than there are cores, since many files wait more than they work. Those that do so most are spread: each
 * second process takes them first, the others last, so that the processor is neither idle nor fought for.
 */
function queuesOf(jobs) {
  const waiting = jobs.filter(({ source }) => source.startsWith(WAITING))
  const working = jobs.filter(job => !waiting.includes(job))
  return Array.from({ length: availableParallelism() + 2 }, (_, at) =>
    at % 2 === 0 ? [...working, ...waiting] : [...waiting, ...working],
  )
}

function compiledOf(source) {
  return join('dist', source.replace(/\.ts$/, '.js'))
}

/** Where no sync waits for a disk, if there is such a place with room. */
function inMemory() {
  const path = '/dev/shm'
  if (!existsSync(path)) return tmpdir()
  const { bavail, bsize } = statfsSync(path)
  return bavail * bsize >= SHARED_MEMORY_BYTES_MIN ? path : tmpdir()
}

/** Milliseconds by source. */
function readTimes(path) {
  try {
    return JSON.parse(readFileSync(path, 'utf8'))
  } catch {
    return {}
  }
}

/** What is not known yet may well be long. */
function lastTime({ source }) {
  return lastTimes[source] ?? Infinity
}

function isLong({ source }) {
  return LONG.some(folder => source.startsWith(folder))
}

function fail(message) {
  console.error(message)
  process.exit(1)
}
