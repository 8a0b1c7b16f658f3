/** Reads a stream message by message, with random delays, while its process is alive. */
import type { Random } from '../random.ts'
import type { Owner, Scheduler } from '../scheduler.ts'
import type { SharedStreams, Stored } from './shared-streams.ts'

export interface ReaderDeps<Message> {
  readonly scheduler: Scheduler
  readonly random: Random
  readonly process: Owner
  readonly streams: SharedStreams
  next(after: number): Message | undefined
  take(message: Message): Promise<void> | void
  /** Whether there is room for more. Absent: always. */
  mayRead?(): boolean
  /** Called once if `take` throws. */
  failed?(error: unknown): void
}

export class StreamReader<Message extends Stored> {
  readonly #deps: ReaderDeps<Message>
  #after: number
  #state: 'reading' | 'stopped' = 'reading'
  #taking: Promise<void> | undefined
  #isDue = false
  #stopListening: () => void
  #waiting: { readonly to: number; readonly resolve: () => void }[] = []

  constructor(deps: ReaderDeps<Message>, after: number) {
    this.#deps = deps
    this.#after = after
    this.#stopListening = deps.streams.onGrowth(() => this.goOn())
    this.goOn()
  }

  /** Schedules the next read, if there is a message and room for it. */
  goOn(): void {
    const { scheduler, random, process, mayRead, next } = this.#deps
    if (this.#state !== 'reading' || this.#isDue || !process.alive || mayRead?.() === false) return
    const message = next(this.#after)
    if (message === undefined) return
    this.#isDue = true
    const travelMs = random.chance(0.6) ? 0 : random.between(0, 30)
    scheduler.schedule(travelMs, () => void this.#take(message), process)
  }

  async #take(message: Message): Promise<void> {
    if (this.#state !== 'reading') return
    try {
      this.#taking = Promise.resolve(this.#deps.take(message))
      await this.#taking
    } catch (error) {
      this.#end()
      this.#deps.failed?.(error)
      return
    }
    this.#after = message.sequence
    this.#isDue = false
    this.#waiting = this.#waiting.filter(({ to, resolve }) => {
      if (to > this.#after) return true
      resolve()
      return false
    })
    this.goOn()
  }

  /** Resolves when it has read up to sequence `to`. */
  reached(to: number): Promise<void> {
    if (this.#after >= to) return Promise.resolve()
    return new Promise(resolve => {
      this.#waiting.push({ to, resolve })
    })
  }

  /** Once this resolves, no call of `take` is running or will follow. */
  async stop(): Promise<void> {
    this.#end()
    await this.#taking?.catch(() => {})
  }

  #end(): void {
    this.#state = 'stopped'
    this.#stopListening()
  }
}
