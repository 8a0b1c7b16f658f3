/**
 * Images of journals as files, made and opened in a thread of their own: no commit and no step waits for it. What is asked
 * for at once it does side by side; then it waits for more, as shards come one after the other, until it is told to rest.
 */

import type { Worker } from 'node:worker_threads'
import type { ImageFacts } from '../../actors/image.js'
import { type Answer, outcomeOf } from '../threads/answer.js'
import { readByThread } from '../threads/reading-threads.js'
import { startThread } from '../threads/start-thread.js'
import type { MakeTask } from './make-image.js'
import type { OpenTask } from './open-image.js'

export type ImageTask = { readonly number: number } & (MakeTask | OpenTask)
export type ImageAnswer = Answer<ImageFacts | undefined> & { readonly number: number }

interface Waiting {
  readonly what: string
  readonly settle: (answer: Answer<ImageFacts | undefined>) => void
}

export class ImageFiles {
  #worker: Worker | undefined
  #numbers = 0
  readonly #waiting = new Map<number, Waiting>()

  /**
   * Packs what the shard in a directory goes on from into a file, as of its last commit, whoever works on it meanwhile.
   * @throws SetupError `JournalCorrupt`, `JournalFull`, `DirectoryUnwritable`: there is no file then. Error when it was
   * closed meanwhile: there may be part of one, and of `<file>.db`.
   */
  async pack(directory: string, file: string): Promise<ImageFacts> {
    return (await readByThread(
      directory,
      this.#do({ kind: 'make', from: directory, file }, 'the making of an image'),
    ))!
  }

  /**
   * Makes the journal of an image in an empty directory.
   * @throws SetupError `JournalCorrupt` when it is not what its facts say, `JournalTooNew` when a later release made it,
   * `JournalFull`.
   */
  async unpack(file: string, facts: ImageFacts, directory: string): Promise<void> {
    await this.#do({ kind: 'open', file, to: directory, facts }, 'the opening of an image')
  }

  /** Ends the thread unless something is under way: what comes next begins another. */
  rest(): void {
    if (this.#waiting.size > 0) return
    void this.#worker?.terminate()
    this.#worker = undefined
  }

  /** Ends what is under way. Resolves when no file is read or written any more. */
  async close(): Promise<void> {
    await this.#worker?.terminate()
  }

  #do(task: MakeTask | OpenTask, what: string): Promise<ImageFacts | undefined> {
    this.#worker ??= this.#start()
    const worker = this.#worker
    worker.ref()
    const number = ++this.#numbers
    return new Promise((resolve, reject) => {
      this.#waiting.set(number, {
        what,
        settle: answer => {
          const outcome = outcomeOf(answer, what)
          if ('error' in outcome) reject(outcome.error)
          else resolve(outcome.done)
        },
      })
      const order: ImageTask = { number, ...task }
      worker.postMessage(order)
    })
  }

  #start(): Worker {
    const worker = startThread({ job: 'image' })
    worker.on('message', ({ number, ...answer }: ImageAnswer) => {
      const waiting = this.#waiting.get(number)
      this.#waiting.delete(number)
      // No process is kept alive for what may come.
      if (this.#waiting.size === 0) worker.unref()
      waiting?.settle(answer)
    })
    let failure = 'it was closed'
    worker.on('error', error => {
      failure = String(error)
    })
    worker.on('exit', () => {
      if (this.#worker !== worker) return
      this.#worker = undefined
      for (const { settle } of this.#waiting.values()) settle({ failed: `its thread ended: ${failure}` })
      this.#waiting.clear()
    })
    return worker
  }
}
