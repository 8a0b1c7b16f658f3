/**
 * Runs the compiled tests: `node test/run.mjs fast` (no servers), `faults` (of clusters), `main` (all but those) or `all`.
 * Further arguments select tests by path prefix, and `--repeat N` repeats them: `node test/run.mjs all test/journal --repeat 20`.
 *
 * Tests are discovered from the sources, so stale build output never runs. An uncompiled test is a failure, and so is a
 * file or a run without tests. A test's folder decides whether it is slow. `PERDURE_TEST_EFFORT`
 * (test/support/effort.ts) is `short` for `fast` and `full` for the others. `fast` keeps temporary files in memory where
 * possible; the others use the disk.
 *
 * Test output and measurements go to `dist/test-output-<suite>.log`, and also to the terminal if a prefix is given. The
 * files that took longest in the previous run start first, so that none of them is left for the end.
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
/** Started first on a fresh checkout, which has no timings yet. The last is the longest. */
const LONG = ['test/contracts/', 'test/scenarios/', 'test/simulation/']
/** These tests mostly wait, for servers or for leases to expire. */
const WAITING = 'test/integration/'
/** Faults of clusters. They kill, freeze and disconnect processes, and run apart from the other tests. */
const FAULTS = [
  'test/integration/cluster/divergence.test.ts',
  'test/integration/cluster/faults-partition.test.ts',
  'test/integration/cluster/faults-servers.test.ts',
  'test/integration/cluster/journal-repair.test.ts',
  'test/integration/cluster/members-come-and-go.test.ts',
  'test/integration/cluster/members-faults.test.ts',
  'test/integration/cluster/poison.test.ts',
  'test/integration/cluster/real-nats.test.ts',
  'test/scenarios/cluster-orders.test.ts',
]
const WITH_SERVERS = { effort: 'full', silenceMinutesMax: 6, inMemory: false, bytesMax: 600 * 2 ** 20 }
const SUITES = {
  fast: {
    takes: path => !SLOW.some(folder => path.startsWith(folder)),
    effort: 'short',
    silenceMinutesMax: 5,
    inMemory: true,
  },
  main: { takes: path => !FAULTS.includes(path), ...WITH_SERVERS },
  faults: { takes: path => FAULTS.includes(path), ...WITH_SERVERS },
  all: { takes: () => true, ...WITH_SERVERS },
}

const { name, prefixes, repeat } = readArguments()
const suite = SUITES[name]
if (suite === undefined) fail(`no suite '${name}': expected one of ${Object.keys(SUITES).join(', ')}`)

process.chdir(join(dirname(fileURLToPath(import.meta.url)), '..'))
// Some tests run the bundle, which `tsc` does not update.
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
// The cores are always busy, so parallel garbage collection only adds work.
process.env.NODE_OPTIONS ??= '--v8-pool-size=1'
process.env.GOGC ??= '400'
if (suite.inMemory) process.env.TMPDIR ??= inMemory()
if (!process.stdout.isTTY) process.env.NO_COLOR = '1'

const timesPath = `dist/test-times-${name}.json`
const lastTimes = readTimes(timesPath)
const jobs = Array.from({ length: repeat }, () => sources)
  .flat()
  .map(source => ({ source, compiled: compiledOf(source) }))
  .sort((one, other) => lastTime(other) - lastTime(one) || lengthRank(other) - lengthRank(one))

const summary = new Summary({ isWrittenShown: prefixes.length > 0, log: `dist/test-output-${name}.log` })
await runFiles({
  queues: queuesOf(jobs),
  silenceMsMax: suite.silenceMinutesMax * 60_000,
  bytesMax: suite.bytesMax,
  onResult: result => summary.take(result),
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
 * Uses more processes than cores, because many files mostly wait. Every second process takes those files first and
 * the others take them last, which evens out the CPU load.
 */
function queuesOf(jobs) {
  const waiting = jobs.filter(({ source }) => source.startsWith(WAITING))
  const working = jobs.filter(job => !waiting.includes(job))
  return Array.from({ length: availableParallelism() + (waiting.length > 0 ? 3 : 2) }, (_, at) =>
    at % 2 === 1 ? [...working, ...waiting] : [...waiting, ...working],
  )
}

function compiledOf(source) {
  return join('dist', source.replace(/\.ts$/, '.js'))
}

/** A memory-backed directory, where fsync is free, if one with enough space exists. */
function inMemory() {
  const path = '/dev/shm'
  if (!existsSync(path)) return tmpdir()
  const { bavail, bsize } = statfsSync(path)
  return bavail * bsize >= SHARED_MEMORY_BYTES_MIN ? path : tmpdir()
}

/** Milliseconds by source file. */
function readTimes(path) {
  try {
    return JSON.parse(readFileSync(path, 'utf8'))
  } catch {
    return {}
  }
}

/** A file without a timing is assumed to be slow. */
function lastTime({ source }) {
  return lastTimes[source] ?? Infinity
}

function lengthRank({ source }) {
  return LONG.findLastIndex(start => source.startsWith(start))
}

function fail(message) {
  console.error(message)
  process.exit(1)
}
