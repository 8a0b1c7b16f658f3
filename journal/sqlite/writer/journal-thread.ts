/**
 * Manages a thread that writes one or more journals, each through its own message port. If the thread has exited, the
 * next `open` starts a new one.
 *
 * Invariant: when the thread exits, all its open journals are notified.
 */
import { MessageChannel, type MessagePort, type Worker } from 'node:worker_threads'
import { startThread } from '../../threads/start-thread.js'
import type { ThreadSetup } from './messages.js'

/** One journal's connection to the thread. */
export interface ThreadChannel {
  readonly port: MessagePort
  /** The number of journals opened earlier on this thread. */
  readonly turn: number
  /** Keeps the process alive while a write is pending. */
  keepAlive(isBusy: boolean): void
  close(): void
}

interface Running {
  readonly worker: Worker
  /** The number of journals that keep the process alive. */
  busy: number
  opened: number
  /** One callback per journal, called with the reason when the thread exits. */
  readonly ends: Set<(reason: string) => void>
}

export class JournalThread {
  #running: Running | undefined

  /** @param ended called if the thread exits before the channel is closed. */
  open(setup: Omit<ThreadSetup, 'port'>, ended: (reason: string) => void): ThreadChannel {
    this.#running ??= this.#begin()
    const running = this.#running
    const { worker, ends } = running
    const { port1, port2 } = new MessageChannel()
    worker.postMessage({ ...setup, port: port2 } satisfies ThreadSetup, [port2])
    ends.add(ended)
    let wasBusy = false
    const keepAlive = (isBusy: boolean) => {
      if (isBusy) port1.ref()
      else port1.unref()
      if (isBusy === wasBusy) return
      wasBusy = isBusy
      running.busy += isBusy ? 1 : -1
      if (running.busy === 0) worker.unref()
      else if (isBusy && running.busy === 1) worker.ref()
    }
    const close = () => {
      keepAlive(false)
      ends.delete(ended)
      port1.close()
      if (ends.size === 0) void this.#endOf(running)
    }
    return { port: port1, turn: running.opened++, keepAlive, close }
  }

  /** Terminates the thread, even if it is busy. Resolves once it has exited. */
  async end(): Promise<void> {
    if (this.#running !== undefined) await this.#endOf(this.#running)
  }

  async #endOf(running: Running): Promise<void> {
    if (this.#running === running) this.#running = undefined
    await running.worker.terminate()
  }

  #begin(): Running {
    const worker = startThread({ job: 'write' })
    const running: Running = { worker, busy: 0, opened: 0, ends: new Set() }
    const gone = (reason: string) => {
      if (this.#running === running) this.#running = undefined
      const ends = [...running.ends]
      running.ends.clear()
      for (const notify of ends) notify(reason)
    }
    worker.on('error', error => gone(String(error)))
    worker.on('exit', code => gone(`it ended with ${code}`))
    worker.unref()
    return running
  }
}
