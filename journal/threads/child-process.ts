/** Runs a thread's job in a child process. A thread cannot be stopped while it is in SQLite, and `process.exit` waits for it. */
import { type ChildProcess, spawn } from 'node:child_process'
import { basename, dirname } from 'node:path'
import { IS_WINDOWS } from '../files/directory.ts'
import type { JobResult } from './result.ts'
import { type ThreadData, threadSource } from './start-thread.ts'

/**
 * The child's program, which runs the job in a worker thread. It ends with its parent, however that ends. It ignores
 * the signals that reach a whole service, since the parent may still need the result.
 */
const PROGRAM = `
process.on('disconnect', () => process.kill(process.pid, 'SIGKILL')).on('SIGINT', () => {}).on('SIGTERM', () => {})
process.on('message', ({ source, isText, data }) => {
  const workerData = { ...data, lock: new Int32Array(new SharedArrayBuffer(4)) }
  new (require('node:worker_threads').Worker)(isText ? source : new URL(source), { eval: isText, workerData, execArgv: [] })
    .on('message', result => process.send(result))
    .on('error', error => error.code === 'ERR_WORKER_OUT_OF_MEMORY' ? process.exit(1) : process.send({ failure: { message: String(error) } }))
})`

/**
 * Runs a job in a child process, and settles when that process has ended. In it, SQLite takes file names as URIs.
 * @returns undefined if no process can be started, as in a single-executable application, which would start itself.
 * @throws the signal's reason; Error if the process ends without a result
 */
export async function inChildProcess<Done>(
  data: Omit<ThreadData, 'lock'>,
  what: string,
  signal?: AbortSignal,
): Promise<JobResult<Done> | undefined> {
  signal?.throwIfAborted()
  // Only an executable with the name of Node.js or Bun, such as `node-22` or `bun.exe`, is known to accept `-e`.
  if (!/^(node|nodejs|bun)[-\d]*(\.exe)?$/i.test(basename(process.execPath))) return undefined
  const source = threadSource()
  const child = startProcess()
  if (child?.pid === undefined) return undefined
  const kill = () => void child.kill('SIGKILL')
  let result: JobResult<Done> | undefined
  try {
    signal?.addEventListener('abort', kill)
    child.once('message', message => {
      result = message as JobResult<Done>
      kill()
    })
    child.send({ source: String(source), isText: typeof source === 'string', data })
    const how = await new Promise(resolve =>
      child.once('exit', (code, name) => resolve(name ?? `code ${code}`)),
    )
    signal?.throwIfAborted()
    // `PROGRAM` ignores these signals, so the child was hit while it was still starting. Start it again.
    if (how === 'SIGTERM' || how === 'SIGINT') return await inChildProcess(data, what, signal)
    if (result === undefined)
      throw new Error(`the process of ${what} ended with ${how}, perhaps for lack of memory`)
    return result
  } finally {
    signal?.removeEventListener('abort', kill)
    kill()
  }
}

/**
 * Starts the child. It returns undefined if `spawn` throws, as without memory or `--allow-child-process`. Other
 * failures leave the child without a `pid`.
 */
function startProcess(): ChildProcess | undefined {
  // Without the host's preloads, debugger and watch mode.
  const inherited = Object.entries(process.env).filter(([name]) => !/^(NODE_(?!PATH)|BUN_|WATCH_)/.test(name))
  try {
    const child = spawn(process.execPath, ['-e', PROGRAM], {
      cwd: dirname(process.execPath),
      env: { ...Object.fromEntries(inherited), SQLITE_USE_URI: '1' },
      stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
      serialization: 'advanced',
      // Out of reach of the signals for the host's process group.
      detached: !IS_WINDOWS,
      windowsHide: true,
    })
    // The caller notices both a failed start and a failed message.
    return child.on('error', () => {})
  } catch {
    return undefined
  }
}
