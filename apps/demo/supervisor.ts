/**
 * Sends commands to the runtime process, kills it on request, restarts it and repeats unacknowledged commands with the
 * same ids. It knows only which commands were acknowledged, and nothing of the runtime's internals.
 *
 * Invariant: an order's purchase is sent only when all commands sent before for that order are acknowledged. So
 * purchases reach the runtime in the order of the input, even after crashes. The risk profiles of customers depend on
 * this order.
 */

import { Child } from './child.ts'
import { CommandsInFlight } from './commands-in-flight.ts'
import { logFile } from './demo-directory.ts'
import { ProcessError } from './errors.ts'
import type { OrderCommand } from './order-record.ts'
import { type FromRuntime, inFlightMax, type ToRuntime } from './protocol.ts'

export interface GatewayPlace {
  readonly port: number
  /** Time limit for the gateway's answers, in milliseconds. */
  readonly answerMsMax: number
}

export class Supervisor {
  readonly inFlight: CommandsInFlight
  /** Commands applied without a transition: repeated facts, and facts after the end of an order. */
  unhandled = 0
  kills = 0
  /** How often the circuit breaker opened, in all runtime processes together. */
  circuitOpened = 0
  readonly #directory: string
  readonly #gateway: GatewayPlace
  #child: Child<FromRuntime, ToRuntime> | undefined
  /** The commands that the next `#flush` sends to the runtime process, in one message. */
  #outbox: OrderCommand[] = []
  #phase: 'running' | 'finishing' | 'stopping' | 'abandoned' = 'running'
  /** True from `kill` until the process has ended. */
  #killing = false
  readonly #ready = Promise.withResolvers<void>()
  readonly #finished = Promise.withResolvers<void>()
  readonly #stopped = Promise.withResolvers<void>()

  constructor(directory: string, gateway: GatewayPlace) {
    this.#directory = directory
    this.#gateway = gateway
    this.inFlight = new CommandsInFlight(inFlightMax, performance)
  }

  /** Rejects when the runtime process fails or ends unexpectedly. Resolves when the process has ended after `stop`. */
  get failed(): Promise<void> {
    return this.#stopped.promise
  }

  /** Resolves when the runtime process accepts commands. */
  async start(): Promise<void> {
    await this.#launch()
    await Promise.race([this.#ready.promise, this.failed])
  }

  async #launch(): Promise<void> {
    const { inFlight } = this
    this.#child = await Child.start(
      new URL('./runtime-process.ts', import.meta.url),
      [this.#directory, String(this.#gateway.port), String(this.#gateway.answerMsMax)],
      logFile(this.#directory),
      message => this.#receive(message),
    )
    this.#child.ended.then(({ code, signal }) => this.#ended(code, signal)).catch(error => this.#fail(error))
    // If `kill` or `abandon` was called while the process was starting, that call could not reach the new process.
    if (this.#killing || this.#phase === 'abandoned') return this.#child.kill()
    // The new process takes over what the previous process left open: it reports the commands that were already applied
    // when they settle, and gets the others again. These messages are buffered until the process listens.
    this.#child.send({
      type: 'settle',
      commands: inFlight.unsettled.map(({ id, orderId }) => ({ id, orderId })),
    })
    this.#child.send({ type: 'commands', commands: inFlight.unapplied })
    // The commands in the outbox are among `inFlight.unapplied`, and so have just been sent.
    this.#outbox = []
    if (this.#phase === 'finishing') this.#child.send({ type: 'finish' })
    if (this.#phase === 'stopping') this.#child.send({ type: 'stop' })
  }

  /** Sends a command when fewer than the maximum are in flight. */
  async send(command: OrderCommand): Promise<void> {
    const { inFlight } = this
    await inFlight.room()
    if (command.event.type === 'PURCHASED') await inFlight.until(() => !this.#hasUnapplied(command))
    inFlight.send(command)
    this.#outbox.push(command)
    // The first command schedules the flush, and the others of this turn of the event loop go in the same message.
    if (this.#outbox.length === 1) setImmediate(() => this.#flush())
  }

  /** Kills the runtime process; it is restarted when it has ended. Returns false when it is already being killed. */
  kill(): boolean {
    if (this.#killing) return false
    this.#killing = true
    this.kills++
    this.#child?.kill()
    return true
  }

  /** Resolves when all commands are settled and the last timer has fired. */
  async finish(): Promise<void> {
    await this.inFlight.until(() => this.inFlight.size === 0)
    this.#phase = 'finishing'
    this.#child?.send({ type: 'finish' })
    await this.#finished.promise
  }

  async stop(): Promise<void> {
    this.#phase = 'stopping'
    this.#child?.send({ type: 'stop' })
    await this.#stopped.promise
  }

  /** Kills the process without a restart. */
  async abandon(): Promise<void> {
    this.#phase = 'abandoned'
    this.#child?.kill()
    await this.#child?.ended
  }

  #flush(): void {
    // During a kill nothing is sent, since `#launch` sends all unacknowledged commands to the next process.
    if (this.#outbox.length === 0 || this.#killing) return
    this.#child?.send({ type: 'commands', commands: this.#outbox })
    this.#outbox = []
  }

  /** Whether an earlier command of the same order has not been acknowledged yet. */
  #hasUnapplied({ id, orderId }: OrderCommand): boolean {
    // A command's id is `<order id>:<n>`, so the earlier commands of the order have the numbers below n.
    for (let nth = Number(id.slice(orderId.length + 1)) - 1; nth > 0; nth--)
      if (this.inFlight.isUnapplied(`${orderId}:${nth}`)) return true
    return false
  }

  #receive(message: FromRuntime): void {
    switch (message.type) {
      case 'ready':
        return this.#ready.resolve()
      case 'notices':
        this.unhandled += message.unhandled.length
        for (const id of message.applied) this.inFlight.noteApplied(id)
        for (const id of message.settled) this.inFlight.noteSettled(id)
        return
      case 'circuit':
        if (message.state === 'open') this.circuitOpened++
        return
      case 'refused':
        this.#fail(this.#failure(`command ${message.id} was refused: ${message.message}`))
        return
      case 'finished':
        return this.#finished.resolve()
      case 'failed':
        this.#fail(this.#failure(`the runtime process failed: ${message.message}`))
    }
  }

  async #ended(code: number | null, signal: string | null): Promise<void> {
    const wasKilled = this.#killing
    this.#killing = false
    if (this.#phase === 'abandoned') return
    if (wasKilled) {
      await this.#launch()
    } else if (this.#phase === 'stopping' && code === 0) this.#stopped.resolve()
    else this.#fail(this.#failure(`the runtime process ended by itself (${signal ?? `code ${code}`})`))
  }

  #failure(what: string): ProcessError {
    return new ProcessError(`${what}: see ${logFile(this.#directory)}`)
  }

  #fail(error: Error): void {
    for (const { promise, reject } of [this.#ready, this.#stopped, this.#finished]) {
      // A promise that nothing awaits yet must not end the process as an unhandled rejection.
      promise.catch(() => {})
      reject(error)
    }
  }
}
