/** Preloaded into a member. It shifts `Date.now()` in all threads by the milliseconds in the file CLOCK_FILE. */
const { readFileSync, watchFile } = require('node:fs')
const { getEnvironmentData, isMainThread, setEnvironmentData } = require('node:worker_threads')

const shift = getEnvironmentData('clockShift') ?? new Int32Array(new SharedArrayBuffer(4))
const realNow = Date.now
Date.now = () => realNow() + Atomics.load(shift, 0)

if (isMainThread) {
  const readShift = () => Atomics.store(shift, 0, Number(readFileSync(process.env.CLOCK_FILE, 'utf8')))
  setEnvironmentData('clockShift', shift)
  readShift()
  watchFile(process.env.CLOCK_FILE, { persistent: false, interval: 250 }, readShift)
}
