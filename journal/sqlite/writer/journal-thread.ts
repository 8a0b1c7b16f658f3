/**
 * Manages a thread that writes one or more journals, each through its own message port. If the thread has exited, the
 * next `open` starts a new one. A thread without journals is kept for a while, because its start takes most of the time
 * that a runtime needs to start.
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
  /** @param isClean whether the thread has confirmed that it closed the journal. */
  close(isClean: boolean): void
}

interface Running {
  readonly worker: Worker
  /** The number of journals that keep the process alive. */
  busy: number
  opened: number
  hasEnded: boolean
  /** False once a journal was not closed cleanly: the thread may still have its files open. */
  isReusable: boolean
  /** One callback per journal, called with the reason when the thread exits. */
  readonly ends: Set<(reason: string) => void>
}

const SPARE_MS = 5_000

/** At most one thread of the process waits for a journal. */
let spare: { readonly running: Running; readonly timer: NodeJS.Timeout } | undefined

export class JournalThread {
  #running: Running | undefined

  /** @param ended called if the thread exits before the channel is closed. */
  open(setup: Omit<ThreadSetup, 'port'>, ended: (reason: string) => void): ThreadChannel {
    if (this.#running === undefined || this.#running.hasEnded) this.#running = takeSpare() ?? start()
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
    const close = (isClean: boolean) => {
      keepAlive(false)
      port1.close()
      if (!ends.delete(ended)) return
      running.isReusable &&= isClean
      if (ends.size > 0) return
      if (this.#running === running) this.#running = undefined
      retire(running)
    }
    return { port: port1, turn: running.opened++, keepAlive, close }
  }

  /** Terminates the thread, even if it is busy. Resolves once it has exited. */
  async end(): Promise<void> {
    await terminate(this.#running)
  }
}

function start(): Running {
  const worker = startThread({ job: 'write' })
  const running: Running = { worker, busy: 0, opened: 0, hasEnded: false, isReusable: true, ends: new Set() }
  const gone = (reason: string) => {
    running.hasEnded = true
    const ends = [...running.ends]
    running.ends.clear()
    for (const notify of ends) notify(reason)
  }
  worker.on('error', error => gone(String(error)))
  worker.on('exit', code => gone(`it exited with code ${code}`))
  worker.unref()
  return running
}

async function terminate(running: Running | undefined): Promise<void> {
  if (running === undefined) return
  running.hasEnded = true
  await running.worker.terminate()
}

function retire(running: Running): void {
  if (spare !== undefined || !running.isReusable) return void terminate(running)
  running.opened = 0
  spare = { running, timer: setTimeout(() => void terminate(takeSpare()), SPARE_MS).unref() }
}

function takeSpare(): Running | undefined {
  if (spare === undefined) return undefined
  const { running, timer } = spare
  spare = undefined
  clearTimeout(timer)
  return running.hasEnded ? undefined : running
}
