/**
 * A connected viewer, with a bounded queue. A viewer that is too slow misses messages; once its queue is empty it gets the present states and
 * the number of messages it has missed. Nobody waits for a viewer.
 */
import { WebSocket } from 'ws'

export class Viewer {
  readonly #socket: WebSocket
  readonly #bytesMax: number
  readonly #catchUp: (missed: number) => void
  #missed = 0

  /** @param catchUp sends the present states to a viewer that has missed messages. */
  constructor(socket: WebSocket, bytesMax: number, catchUp: (missed: number) => void) {
    this.#socket = socket
    this.#bytesMax = bytesMax
    this.#catchUp = catchUp
  }

  /** Sends a change. */
  send(text: string): void {
    if (this.#missed > 0 || !this.#push(text)) this.#missed++
  }

  /** Sends a part of the present state. If the queue is full it is dropped, otherwise catching up might never end. */
  show(text: string): void {
    this.#push(text)
  }

  #push(text: string): boolean {
    const socket = this.#socket
    if (socket.readyState !== WebSocket.OPEN || socket.bufferedAmount >= this.#bytesMax) return false
    socket.send(text, () => this.#taken())
    return true
  }

  #taken(): void {
    if (this.#missed === 0 || this.#socket.bufferedAmount > 0) return
    const missed = this.#missed
    this.#missed = 0
    this.#catchUp(missed)
  }
}
