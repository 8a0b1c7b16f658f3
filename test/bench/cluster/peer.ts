/** Requests by name from the cluster bench to its child processes, over Node's IPC channel, one at a time. */

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { halfOfTheCores } from '#runtime/tools/testing/nats-server/start-server.ts'
import { buildAsShipped } from '../as-shipped.ts'

export class Peer {
  readonly #name: string
  readonly #child: ChildProcess

  private constructor(name: string, child: ChildProcess) {
    this.#name = name
    this.#child = child
  }

  /**
   * Resolves when the process is ready.
   * @param profiles the directory for its CPU profile.
   */
  static async start(program: string, setting: object, profiles: string | undefined): Promise<Peer> {
    const profiling = profiles === undefined ? [] : ['--cpu-prof', '--cpu-prof-dir', profiles]
    // Node gives each process four helper threads for garbage collection, which on two cores compete with the other processes.
    const execArgv = [...process.execArgv, `--v8-pool-size=${halfOfTheCores()}`, ...profiling]
    const path = await buildAsShipped(new URL(program, import.meta.url))
    const peer = new Peer(
      program,
      fork(path, [JSON.stringify(setting)], { execArgv, serialization: 'advanced' }),
    )
    await peer.#answered()
    return peer
  }

  get pid(): number {
    return this.#child.pid ?? 0
  }

  ask<Reply>(question: string): Promise<Reply> {
    this.#child.send(question)
    return this.#answered() as Promise<Reply>
  }

  /** Waits for the process to exit by itself, after a request to end. */
  async ended(): Promise<void> {
    if (this.#child.exitCode === null && this.#child.signalCode === null) await once(this.#child, 'exit')
  }

  kill(): void {
    this.#child.kill('SIGKILL')
  }

  #answered(): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const take = ({ answer }: { answer: unknown }) => {
        this.#child.off('exit', gone)
        resolve(answer)
      }
      const gone = (code: number | null, signal: string | null) => {
        this.#child.off('message', take)
        reject(new Error(`${this.#name} ended with ${signal ?? code} before it answered`))
      }
      this.#child.once('message', take).once('exit', gone)
    })
  }
}
