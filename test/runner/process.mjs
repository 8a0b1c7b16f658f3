/**
 * A process that runs test files one after the other, as test/runner/pool.mjs names them: what it loads for one is there
 * for the next. Each file is a suite, so that its hooks are its own.
 */
import { after, mock, suite, test } from 'node:test'
import fc from 'fast-check'

/** Milliseconds in which a process that has no more files shall end by itself. */
const END_MS_MAX = 30_000

// Defaults for properties. Only a soak draws new seeds, so that other runs give the same result each time.
const effort = process.env.PERDURE_TEST_EFFORT
fc.configureGlobal({ numRuns: effort === 'short' ? 25 : 100, ...(effort !== 'soak' && { seed: 1 }) })

// Only while a file is asked for does the channel keep this process alive.
const { channel } = process
process.on('message', () => {})
channel.unref()

/** After each file, how much was open: what a file leaves open stays. */
const left = []
for (let file = await next(); file !== undefined; file = await next()) {
  await run(file)
  left.push({ source: file.source, open: process.getActiveResourcesInfo().length })
}
setTimeout(() => process.send({ type: 'open', sources: leaving() }), END_MS_MAX).unref()

/** The files after which there was never again as little open as before. */
function leaving() {
  const least = left.map((_, at) => Math.min(...left.slice(at).map(({ open }) => open)))
  return left.filter((_, at) => least[at] > (least[at - 1] ?? 0)).map(({ source }) => source)
}

function next() {
  return new Promise(resolve => {
    channel.ref()
    process.once('message', ({ file }) => {
      channel.unref()
      resolve(file)
    })
    process.send({ type: 'next' })
  })
}

function run({ source, url }) {
  return new Promise(resolve => {
    suite(source, async () => {
      try {
        await import(url)
      } catch (error) {
        test('can be loaded', () => {
          throw error
        })
      }
      after(() => {
        mock.reset()
        resolve()
      })
    })
  })
}
