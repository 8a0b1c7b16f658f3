/** Gives schemas the test's time when they check a value before it is accepted. In a step they have it anyway. */

import { AsyncLocalStorage } from 'node:async_hooks'
import { type Behavior, behavior, type Definition } from '../../actors/model/definition.js'
import type { Clock } from '../../actors/ports/clock.js'
import { runDeterministically, seedWithActor } from '../../machines/index.js'

export class SchemaClock {
  readonly #clock: Clock
  /** Gives each check other random values, since the actor gets what an asynchronous schema has returned. */
  #checks = 0

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Returns a value that is no definition as it is, so that the runtime refuses it. */
  attach<Of extends Definition>(definition: Of): Of {
    const original = definition?.[behavior]
    return original === undefined ? definition : { ...definition, [behavior]: this.#attached(original) }
  }

  #attached(original: Behavior): Behavior {
    const { parser, previous } = original
    return {
      ...original,
      checkInput: (input, logger) => this.#run(() => original.checkInput(input, logger)),
      checkEvent: (event, logger) => this.#run(() => original.checkEvent(event, logger)),
      parser: parser && {
        ...parser,
        checkInput: (input, isCopy) => this.#run(() => parser.checkInput(input, isCopy)),
        checkEvent: (event, isCopy) => this.#run(() => parser.checkEvent(event, isCopy)),
      },
      previous: previous.map(older => this.#attached(older)),
    }
  }

  #run<Result>(check: () => Result): Result {
    const seed = seedWithActor(++this.#checks, 'schema')
    const context = { at: this.#clock.now(), seed }
    const result = checkedAt.run(context.at, () => runDeterministically(context, check))
    if (result instanceof Promise) keepDateUntil(result)
    else if (pending === 0) checkedAt.disable()
    return result
  }
}

/** The time of the check that the running code belongs to. */
const checkedAt = new AsyncLocalStorage<number>()
let pending = 0
let restoreDate = () => {}

/** A window ends at the first `await`. So while checks are pending, `Date` gives each its time, and other code the time it had. */
function keepDateUntil(checked: Promise<unknown>): void {
  if (pending++ === 0) restoreDate = replaceDate()
  const end = () => {
    if (--pending > 0) return
    restoreDate()
    checkedAt.disable()
  }
  checked.then(end, end)
}

function replaceDate(): () => void {
  const outer = globalThis.Date
  const now = () => checkedAt.getStore() ?? outer.now()
  const replacement: DateConstructor = new Proxy(outer, {
    apply: () => new outer(now()).toString(),
    construct: (_, parts, target) =>
      Reflect.construct(outer, parts.length === 0 ? [now()] : parts, target === replacement ? outer : target),
    get: (_, key) => (key === 'now' ? now : Reflect.get(outer, key)),
  })
  globalThis.Date = replacement
  // Fake timers may have been installed or removed meanwhile.
  return () => {
    if (globalThis.Date === replacement) globalThis.Date = outer
  }
}
