/**
 * Records what `instanceof` has answered for stored errors while an actor's code ran. The record has two uses:
 *
 * - Only the process that threw an error can tell namesakes apart (class-names.ts), so a replay takes that answer from
 *   the record.
 * - After a build has renamed a class, the same code gets other answers. A workflow's replay compares its answers with
 *   the record, so that the run is suspended instead of taking another branch.
 *
 * The answers are stored as one text among the patches of an entry, and of a workflow's recorded row.
 */
import { sharedByCopies } from '../util/other-copies.ts'
import { isMinified } from './class-names.ts'

const PREFIX = '\0classes '

/**
 * The answer to one check: `+Declined` for a match with that class, `!Declined` if the class was only a namesake, and
 * `-` if its names were different.
 */
type Answer = `+${string}` | `!${string}` | '-'

export function isClassRecord(patch: string): boolean {
  return patch.startsWith(PREFIX)
}

/** The checks of one run of an actor's code. */
export class ClassChecks {
  readonly #answers: Answer[] = []
  readonly #recorded: readonly Answer[]
  /** For each name of a class, the recorded answers that the replay has not used yet, with the next one last. */
  readonly #unused = new Map<string, boolean[]>()

  /** @param record in a replay, the text that the original run has recorded */
  constructor(record: string | undefined) {
    this.#recorded = record === undefined ? [] : JSON.parse(record.slice(PREFIX.length))
    for (const answer of this.#recorded.toReversed())
      if (answer !== '-') this.#unused.getOrInsert(answer.slice(1), []).push(isMatch(answer))
  }

  /** Returns whether an error is an instance of a class whose names fit. A replay gets the recorded answer. */
  decide(className: string, seemsSo: boolean): boolean {
    const isInstance = this.#unused.get(className)?.pop() ?? seemsSo
    this.#answers.push(isInstance ? `+${className}` : `!${className}`)
    return isInstance
  }

  /** Notes a check that needs no decision, because the names differ or the error already has that class. */
  note(className: string, isInstance: boolean): void {
    this.#answers.push(isInstance ? `+${className}` : '-')
  }

  /**
   * Returns the name of a class that matches in only one of the replay and the record, if the code may therefore have
   * taken another branch. An edit may add, remove or reorder checks as long as the same classes match. That does not
   * hold for minified names, which the next build may give to other classes.
   */
  get changedClass(): string | undefined {
    const differsAt = this.#answers.findIndex(
      (answer, index) => index < this.#recorded.length && isMatch(answer) !== isMatch(this.#recorded[index]!),
    )
    if (differsAt === -1) return undefined
    const [before, now] = [matchesIn(this.#recorded), matchesIn(this.#answers)]
    const [changed] = before.symmetricDifference(now)
    return changed ?? before.values().find(isMinified)
  }

  /** The text to store. After a harmless edit, a replay keeps the original text, and so gives the same state. */
  get record(): string {
    const isUnchanged = this.#recorded.length > 0 && this.changedClass === undefined
    return PREFIX + JSON.stringify(isUnchanged ? this.#recorded : this.#answers)
  }
}

function isMatch(answer: Answer): boolean {
  return answer.startsWith('+')
}

function matchesIn(answers: readonly Answer[]): Set<string> {
  return new Set(answers.filter(isMatch).map(answer => answer.slice(1)))
}

/** What `instanceof` must know of the actor's code that is running. */
export interface RunningCode {
  /** The format by which the code runs. */
  format(): number
  /** Undefined for code whose answers are not recorded, such as a condition of `receive`. */
  classChecks(): ClassChecks | undefined
}

/** The deterministic window sets this while it is open. */
export const running = sharedByCopies<{ code: RunningCode | undefined }>('runningCode', { code: undefined })
