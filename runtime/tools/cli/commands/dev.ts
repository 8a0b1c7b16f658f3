/** `perdure dev`: as `run`, with a restart after each change of the module or its imports, and after a crash. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { type FSWatcher, watch } from 'node:fs'
import { basename, dirname, relative, resolve, sep } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { Command } from 'commander'
import { withHelp } from '../input/with-help.ts'
import { exitCodes } from '../output/exit-codes.ts'
import { STOP_SIGNALS } from '../output/interruption.ts'
import { printError } from '../output/output.ts'
import { withRuntimeOptions } from './run.ts'

// During a restart, another `perdure` command may fail with "no runtime is running", and can simply be repeated.

/** A process that ran for less than this many milliseconds is restarted with a delay. */
const SHORT_RUN_MS = 1_000
/**
 * A process that has not stopped after this time is considered to hang, and is killed. The time is longer than a
 * runtime's own limits for stopping (`onceGraceMs` and `stopMsMax`).
 */
const STOP_MS_MAX = 20_000

export function devCommand(): Command {
  return withHelp(
    withRuntimeOptions(
      new Command('dev')
        .summary('like run, with a restart after each change or crash')
        .description(
          "Run a module's definitions during development, with the console, and with a restart after each change of its files and after a crash. " +
            'Actors continue where they were, with the changed code. An actor that cannot follow a change, such as the ' +
            'removal of its state, is suspended until you undo that change.',
        ),
    ).action(dev),
    ['dev ./orders.ts', 'dev ./orders.ts --http 3000'],
  )
}

async function dev(module: string, _flags: object, command: Command): Promise<void> {
  // All arguments after `dev` are passed on unparsed to `perdure run`.
  const given = command.parent?.args ?? []
  const args = given.slice(given.indexOf('dev') + 1)
  const files = new SourceWatch()
  files.add(resolve(module))
  const stop = new AbortController()
  // A terminal sends the signal to both processes, a script only to this one.
  for (const signal of STOP_SIGNALS) process.on(signal, () => stop.abort())
  while (!stop.signal.aborted) await runOnce(args, files, stop.signal)
  files.close()
  process.exitCode = exitCodes.done
}

/** Runs one process until there is a reason to start another. */
async function runOnce(args: readonly string[], files: SourceWatch, stop: AbortSignal): Promise<void> {
  const startedAt = performance.now()
  const child = spawnRuntime(args, files)
  const ended = once(child, 'exit') as Promise<[number | null, NodeJS.Signals | null]>
  const stopped = stop.aborted ? Promise.resolve() : once(stop, 'abort')
  const changed = files.changed().then(file => `${file} has changed`)
  let isStopping = false
  let isExiting = false
  child.on('message', message => (isExiting ||= Object(message).isExiting === true))
  // After a kill, this resolves at once with the reason for a restart. A process that has exited by itself would only
  // do so again, so then this waits for a change.
  const killed = ended.then(async ([code, signal]) => {
    if (signal !== null) return `the process was killed (${signal})`
    // Windows reports a kill as an exit with code 1. A process that exits by itself announces that in a message first.
    if (process.platform === 'win32' && code === 1) {
      if (child.connected) await once(child, 'disconnect')
      if (!isExiting) return 'the process was killed'
    }
    if (!isStopping) printError(`the process exited with code ${code}; it restarts when a file changes`)
    return changed
  })
  // `why` is the reason for a restart, or undefined if the user has stopped the command.
  const why = await Promise.race([stopped.then(() => undefined), changed, killed])
  // Closing the channel stops the process. This works on every system, and also when this process is killed.
  isStopping = true
  if (child.connected) child.disconnect()
  const hung = setTimeout(() => child.kill('SIGKILL'), STOP_MS_MAX)
  await ended
  clearTimeout(hung)
  if (why === undefined) return
  printError(`${why}: restarting`)
  if (performance.now() - startedAt < SHORT_RUN_MS)
    await pause(SHORT_RUN_MS, undefined, { signal: stop }).catch(() => {})
}

/**
 * Starts `perdure run --dev` in a child process, and watches each file that it loads. With `WATCH_REPORT_DEPENDENCIES`,
 * Node reports the files that a child process loads.
 */
function spawnRuntime(args: readonly string[], files: SourceWatch): ChildProcess {
  const main = process.argv[1] ?? ''
  const child = spawn(process.execPath, [...process.execArgv, main, 'run', '--dev', ...args], {
    stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
    env: { ...process.env, WATCH_REPORT_DEPENDENCIES: '1' },
  })
  child.on('message', message => {
    for (const file of loadedFiles(message)) files.add(file)
  })
  return child
}

/**
 * Returns the paths in Node's report of loaded modules. Locations that are no files, such as `node:fs`, are dropped.
 */
function loadedFiles(message: unknown): string[] {
  const { 'watch:import': urls = [], 'watch:require': paths = [] } = message as Record<string, unknown[]>
  return [...urls, ...paths].flatMap(location => {
    if (typeof location !== 'string') return []
    if (location.startsWith('file:')) return fileURLToPath(location)
    return location.startsWith('/') || /^[A-Za-z]:\\/.test(location) ? location : []
  })
}

/** Milliseconds to wait for further changes: editors write a file in several steps, and several files at once. */
const DEBOUNCE_MS = 100

/**
 * Watches the source files that a process has loaded. It watches their folders, since editors replace a file when they save
 * it.
 */
class SourceWatch {
  readonly #files = new Set<string>()
  readonly #folders = new Map<string, FSWatcher>()
  #onChange = (_file: string) => {}
  #debounce: NodeJS.Timeout | undefined

  /** Watches a file, unless it is in `node_modules`, where only an installation changes anything. */
  add(file: string): void {
    if (file.split(sep).includes('node_modules')) return
    this.#files.add(file)
    const folder = dirname(file)
    if (this.#folders.has(folder)) return
    try {
      const watcher = watch(folder, (_, name) => this.#receive(folder, name))
      // Stops watching a folder that was deleted.
      watcher.on('error', () => watcher.close())
      this.#folders.set(folder, watcher)
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      if (code !== 'ENOENT') printError(`changes of ${file} will not restart the process: ${message}`)
    }
  }

  /** Resolves at the next change with the path of the file. Earlier changes are ignored. */
  changed(): Promise<string> {
    return new Promise(resolve => {
      this.#onChange = file => resolve(relative('.', file))
    })
  }

  close(): void {
    clearTimeout(this.#debounce)
    for (const watcher of this.#folders.values()) watcher.close()
    this.#folders.clear()
  }

  /**
   * Reports a change in a folder after a short delay, if it concerns a watched file.
   * @param name the name of the changed file, which some systems do not provide
   */
  #receive(folder: string, name: string | null): void {
    const file = [...this.#files].find(
      file => dirname(file) === folder && (name === null || basename(file) === name),
    )
    if (file === undefined) return
    clearTimeout(this.#debounce)
    this.#debounce = setTimeout(() => this.#onChange(file), DEBOUNCE_MS)
  }
}
