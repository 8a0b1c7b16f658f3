/** Runs a test program in a child process. The program's first line of output means that it is ready. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface, type Interface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { bundled } from './bundled.ts'
import { ended } from './until.ts'

const EXIT_WITH_PARENT = new URL('./exit-with-parent.ts', import.meta.url).href
const OFTEN_STARTED =
  /((faulty|counter|press|strict|hanging)-member|(till|order|erasing|outbox|consumer|replicated)-program|-child)\.ts$/

export interface ChildSetting {
  /** Added to this process's environment. */
  readonly env?: Readonly<Record<string, string>>
  /** Options for the node executable. */
  readonly execArgv?: readonly string[]
  /** Whether it runs as one file, which starts faster. By default, the programs that are started often do. */
  readonly isBundled?: boolean | undefined
}

export class ChildProgram {
  readonly process: ChildProcess
  /** Its standard output, line by line. */
  readonly output: Interface
  readonly #name: string
  readonly #exit: Promise<unknown>
  readonly #firstLine: Promise<string | undefined>

  /** @param program usually relative to the calling module: `new URL('./program.ts', import.meta.url)` */
  constructor(
    program: URL,
    args: readonly string[],
    { env = {}, execArgv = [], isBundled = OFTEN_STARTED.test(program.pathname) }: ChildSetting = {},
  ) {
    const path = isBundled ? bundled(program) : fileURLToPath(program)
    this.#name = [path, ...args].join(' ')
    this.process = spawn(process.execPath, ['--import', EXIT_WITH_PARENT, ...execArgv, path, ...args], {
      // The child exits when its stdin closes, so it ends with the test process even if that is killed.
      stdio: ['pipe', 'pipe', 'inherit'],
      env: { ...process.env, ...env },
    })
    this.#exit = once(this.process, 'exit')
    this.output = createInterface({ input: this.process.stdout! })
    this.#firstLine = new Promise(resolve => {
      this.output.once('line', resolve).once('close', () => resolve(undefined))
    })
  }

  /** Resolves once it is ready. */
  static async start(...program: ConstructorParameters<typeof ChildProgram>): Promise<ChildProgram> {
    const child = new ChildProgram(...program)
    await child.ready()
    return child
  }

  /**
   * Resolves with its first line of output.
   * @throws Error if it exits without printing a line.
   */
  async ready(): Promise<string> {
    const line = await ended(this.#firstLine, `${this.#name} to print its first line`)
    if (line !== undefined) return line
    throw new Error(`${this.#name} ended with ${await this.ended()} before it was ready`)
  }

  get isRunning(): boolean {
    return this.process.exitCode === null && this.process.signalCode === null
  }

  /** Resolves when it has exited, with its exit code or the signal that ended it. */
  async ended(): Promise<number | NodeJS.Signals | null> {
    if (this.isRunning) await this.#exit
    return this.process.exitCode ?? this.process.signalCode
  }

  /** Sends the signal and resolves when it has exited. A process paused by SIGSTOP is resumed first. */
  async end(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    if (!this.isRunning) return
    this.process.kill(signal)
    this.process.kill('SIGCONT')
    await this.#exit
  }
}
