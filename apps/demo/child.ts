/**
 * A child process, with its messages and a promise for its end.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { open } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'

export interface Ended {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

export class Child<Received, Sent extends object> {
  readonly ended: Promise<Ended>
  readonly #process: ChildProcess

  private constructor(process: ChildProcess, onMessage: (message: Received) => void) {
    this.#process = process
    process.on('message', onMessage)
    // Ignores errors of messages to a process that was just killed: `ended` reports its end.
    process.on('error', () => {})
    this.ended = once(process, 'exit').then(([code, signal]) => ({ code, signal }))
  }

  /** The child's standard output and error are written to the file `log`. */
  static async start<Received, Sent extends object>(
    module: URL,
    args: readonly string[],
    log: string,
    onMessage: (message: Received) => void,
  ): Promise<Child<Received, Sent>> {
    await using file = await open(log, 'a')
    const process = fork(fileURLToPath(module), args, {
      serialization: 'advanced',
      stdio: ['ignore', file.fd, file.fd, 'ipc'],
      // Ctrl-C interrupts only the supervisor, which then stops its children.
      detached: true,
    })
    return new Child(process, onMessage)
  }

  send(message: Sent): void {
    if (this.#process.connected) this.#process.send(message, () => {})
  }

  kill(): void {
    this.#process.kill('SIGKILL')
  }
}
