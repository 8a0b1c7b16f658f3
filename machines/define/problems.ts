/**
 * Collects the problems of a definition, so that all are reported at once.
 */
import { SetupError, withServicesAdvice } from '#actors/errors/errors.ts'

export class Problems {
  readonly #subject: string
  readonly #found: string[] = []

  /** @param subject the checked object, as messages name it: `machine 'order'`. */
  constructor(subject: string) {
    this.#subject = subject
  }

  /** @param location the location in it, such as `state 'order.charging'`; may be empty. */
  add(location: string, problem: string): void {
    const text = location === '' ? problem : `${location}: ${problem}`
    if (!this.#found.includes(text)) this.#found.push(text)
  }

  /** Adds what `check` throws. */
  attempt(location: string, check: () => unknown): void {
    try {
      check()
    } catch (error) {
      this.add(location, withServicesAdvice(error as Error).message)
    }
  }

  /** @throws SetupError `InvalidDefinition` listing all problems. */
  assertNone(): void {
    if (this.#found.length === 0) return
    const [first] = this.#found
    const message =
      this.#found.length === 1
        ? `${this.#subject}: ${first}`
        : `${this.#subject} has ${this.#found.length} problems:\n${this.#found.map(text => `- ${text}`).join('\n')}`
    throw new SetupError('InvalidDefinition', message, { subject: this.#subject, problems: this.#found })
  }
}
