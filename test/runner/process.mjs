/**
 * Runs the test files assigned by pool.mjs one after another, sharing loaded modules. Each file is wrapped in a suite
 * to scope its hooks.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { flushCompileCache } from 'node:module'
import { mock, suite, test } from 'node:test'
import './property-defaults.mjs'

/** Time within which the process must exit by itself after its last file. */
const END_MS_MAX = 30_000

// The IPC channel keeps the process alive only while it waits for a file.
const { channel } = process
process.on('message', () => {})
channel.unref()

// Each copy of Perdure wraps process.hrtime and node:crypto. The tests' own copy comes first, so that any other counts as a change.
await import('#machines/common/deterministic-window.ts')
await import('#test/support/distinct-clocks.ts')
const globalsAtStart = globals()
/** The number of active resources after each file, to find leaks. */
const left = []
for (let file = await next(); file !== undefined; file = await next()) {
  const env = { ...process.env }
  Object.assign(process.env, file.env)
  const before = cpuMs()
  await run(file)
  process.send({ type: 'used', cpuMs: cpuMs() - before })
  // Restore the environment, so that one file's changes do not affect the next.
  for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name]
  Object.assign(process.env, env)
  left.push({ source: file.source, open: process.getActiveResourcesInfo().length })
}
setTimeout(() => process.send({ type: 'open', sources: leaving() }), END_MS_MAX).unref()

/** The CPU time of this process. Only Linux also tells that of the child processes that have ended. */
function cpuMs() {
  const { user, system } = process.cpuUsage()
  const own = (user + system) / 1_000
  if (process.platform !== 'linux') return own
  // The fields `cutime` and `cstime` of proc_pid_stat(5), in hundredths of a second.
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1).split(' ')
  return own + 10 * (Number(fields[13]) + Number(fields[14]))
}

/** The files after which the number of active resources never fell to its previous level. */
function leaving() {
  const least = left.map((_, at) => Math.min(...left.slice(at).map(({ open }) => open)))
  return left.filter((_, at) => least[at] > (least[at - 1] ?? 0)).map(({ source }) => source)
}

/** What tests replace or add to. A file that leaves one of them changed is the last of its process, or it could fail whichever file comes next. */
function globals() {
  return {
    Date,
    'Date.now': Date.now,
    // biome-ignore lint/nursery/noJsRestrictedProperties: it is compared, not called
    'Math.random': Math.random,
    'performance.now': Object.hasOwn(performance, 'now'),
    'process.hrtime': process.hrtime,
    setTimeout,
    setImmediate,
    'Error.prepareStackTrace': Error.prepareStackTrace,
    'Error.stackTraceLimit': Error.stackTraceLimit,
    // The command line's code registers tsx, which turns source maps on, and would transform all later test files.
    'the loader of TypeScript': process.sourceMapsEnabled,
    'the working directory': process.cwd(),
    // Blobs are read from any runtime of the process, so one that was killed or never stopped would answer for later files.
    'the sources of blobs': globalThis[Symbol.for('perdure.blobs')]?.sources.size ?? 0,
  }
}

function next() {
  const now = globals()
  const changed = Object.keys(now).filter(name => now[name] !== globalsAtStart[name])
  return new Promise(resolve => {
    channel.ref()
    process.once('message', ({ file }) => {
      channel.unref()
      resolve(file)
    })
    process.send({ type: 'next', bytes: process.memoryUsage.rss(), changed })
  })
}

/** Waits for the reporter, not for an `after` hook, which is skipped if an earlier one throws. */
async function run({ source, url }) {
  const ended = once(process, 'test-file-ended')
  suite(source, async () => {
    try {
      await import(url)
      // Node would write it only at the exit, and the programs that this file starts load the same modules.
      flushCompileCache()
    } catch (error) {
      test('can be loaded', () => {
        throw error
      })
    }
  })
  await ended
  mock.reset()
}
