/** Makes the writer thread wait between two transactions, so that another process has the journal to itself. */
import { setTimeout as delay } from 'node:timers/promises'
import type { JournalWriter } from './journal-writer.ts'

const [CLOSING, CLOSED, OPEN] = [0, 1, 2]

/** For one use. */
export class WriterGate {
  readonly #state = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))

  /** Resolves with true once the writer waits; with false if the gate was opened before, or the writer has failed. */
  async close(writing: JournalWriter): Promise<boolean> {
    writing.runAsync({ kind: 'wait', gate: this.#state }).catch(() => this.open())
    while (Atomics.load(this.#state, 0) === CLOSING) await delay(1)
    return Atomics.load(this.#state, 0) === CLOSED
  }

  open(): void {
    Atomics.store(this.#state, 0, OPEN)
    Atomics.notify(this.#state, 0)
  }
}

/** The writer's side. */
export function waitAtGate(state: Int32Array): void {
  Atomics.compareExchange(state, 0, CLOSING, CLOSED)
  Atomics.wait(state, 0, CLOSED)
}
