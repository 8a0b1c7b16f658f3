/** Gives schemas the test's time when they check a value before it is accepted. In a step they have it anyway. */

import { type Behavior, behavior, type Definition } from '#actors/model/definition.ts'
import type { Clock } from '#actors/ports/clock.ts'
import { endDatesOf, runDeterministically, seedWithActor, withDateAt } from '#machines/index.ts'

export class SchemaClock {
  readonly #clock: Clock
  /**
   * Counts the checks, to give each its own random seed. The values must differ between checks, since the actor gets
   * what an asynchronous schema has returned.
   */
  #checks = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Returns a copy of the definition whose schemas see the test's time. A value that is no definition is returned as it
   * is, so that the runtime refuses it.
   */
  attach<Of extends Definition>(definition: Of): Of {
    const original = definition?.[behavior]
    return original === undefined ? definition : { ...definition, [behavior]: this.#attached(original) }
  }

  /** Checks that are still running no longer get the test's time. */
  close(): void {
    endDatesOf(this)
  }

  #attached(original: Behavior): Behavior {
    const { parser, eventCheck, previous } = original
    return {
      ...original,
      checkInput: (input, logger) => this.#run(() => original.checkInput(input, logger)),
      checkEvent: (event, logger) => this.#run(() => original.checkEvent(event, logger)),
      parser: parser && {
        ...parser,
        checkInput: (input, isCopy) => this.#run(() => parser.checkInput(input, isCopy)),
        checkEvent: (event, isCopy) => this.#run(() => parser.checkEvent(event, isCopy)),
      },
      eventCheck: eventCheck && {
        ...eventCheck,
        checkEvent: (event, isCopy) => this.#run(() => eventCheck.checkEvent(event, isCopy)),
      },
      previous: previous.map(older => this.#attached(older)),
    }
  }

  #run<Result>(check: () => Result): Result {
    const seed = seedWithActor(++this.#checks, 'schema')
    const at = this.#clock.now()
    return withDateAt(at, this, () => runDeterministically({ at, seed }, check))
  }
}
