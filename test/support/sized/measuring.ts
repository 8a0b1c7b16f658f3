/** Loaded before the command line: makes its output a terminal on request, and reports its CPU time at the end. */
import { writeSync } from 'node:fs'
import { isMainThread } from 'node:worker_threads'

if (isMainThread && process.send === undefined) {
  if (process.env.AS_TERMINAL)
    Object.assign(process.stdout, { isTTY: true, columns: 120, hasColors: () => false })
  process.on('exit', () => {
    const { user, system } = process.cpuUsage()
    writeSync(2, `\nCPU ${Math.round((user + system) / 1_000)}`)
  })
}
