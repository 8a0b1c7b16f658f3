/**
 * A stop that lets the code of its branch continue first: to take the result of a `shield`, or to finish a `finally` block.
 *
 * A generator cannot be halted between two steps, so the stop takes effect at the next one, and until then the code's messages,
 * events and replies are dropped. A `finally` block that the code enters on the way is clean-up, and runs with all of those.
 */

import { callSites } from '../common/call-sites.js'
import { type GeneratorSource, sourceOfGenerator } from './generator-source.js'
import { type Block, contains } from './try-statements.js'
import type { Step } from './types.js'
import { framesOf, type Settled } from './unwinding.js'

/** Where a generator waits. */
interface Position {
  readonly generator: Step<unknown>
  readonly site: NodeJS.CallSite
  readonly source: GeneratorSource
  readonly offset: number
}

export class PendingStop {
  /** What the branch ends with, unless its clean-up fails. */
  readonly failure: Settled | undefined
  /** Whether the stop came in a `catch` or `finally` block. It then replaces the error that the code passes on. */
  readonly replacesError: boolean
  readonly #steps: Step<unknown>
  /** Those within `finally` blocks that the stop interrupts. */
  #interrupted: readonly Position[] = []
  /** At the last step, outermost first. */
  #positions: readonly Position[]

  private constructor(steps: Step<unknown>, positions: readonly Position[], failure: Settled | undefined) {
    this.#steps = steps
    this.#positions = positions
    this.failure = failure
    this.replacesError = positions.some(({ source, offset }) =>
      source.statements.some(one => contains(one.catch, offset) || contains(one.finally, offset)),
    )
  }

  /** For code that waits for a `shield`. Undefined if it must be stopped there, since its source is not known. */
  static afterShield(steps: Step<unknown>, failure: Settled | undefined): PendingStop | undefined {
    const positions = positionsOf(steps)
    if (positions.length === 0) return undefined
    const stop = new PendingStop(steps, positions, failure)
    stop.#interrupted = positions
    return stop
  }

  /** Undefined unless the code waits in a `finally` block. */
  static afterFinally(steps: Step<unknown>): PendingStop | undefined {
    const stop = new PendingStop(steps, positionsOf(steps), undefined)
    return stop.#isInCleanUp ? stop : undefined
  }

  /** Notes where the code has yielded a step. Returns whether that is one of a clean-up. */
  admitsStep(): boolean {
    this.#positions = positionsOf(this.#steps)
    return this.#isInCleanUp
  }

  /** Called while the code runs: whether it is in a clean-up. */
  admitsEffect(): boolean {
    let depth = 0
    for (const site of callSites(this.admitsEffect, Number.POSITIVE_INFINITY).reverse()) {
      const known = this.#positions[depth]
      if (known === undefined || !known.source.has(site, known.site)) continue
      if (this.#cleanUpAt({ ...known, offset: known.source.offsetOf(site) }) !== undefined) return true
      depth++
    }
    return false
  }

  /** Whether a `catch` block within the clean-up takes the error of its last step. */
  get catchesError(): boolean {
    const first = this.#positions.findIndex(position => this.#cleanUpAt(position) !== undefined)
    return this.#positions.slice(first).some((position, depth) => {
      const from = (depth === 0 && this.#cleanUpAt(position)?.start) || 0
      return position.source.statements.some(
        one => one.catch !== undefined && one.try.start > from && contains(one.try, position.offset),
      )
    })
  }

  get #isInCleanUp(): boolean {
    return this.#positions.some(position => this.#cleanUpAt(position) !== undefined)
  }

  /** The outermost `finally` block around a position that the stop does not interrupt. */
  #cleanUpAt({ generator, source, offset }: Position): Block | undefined {
    const stoppedAt = this.#interrupted.find(one => one.generator === generator)?.offset ?? -1
    const blocks = source.statements.flatMap(one => one.finally ?? [])
    const around = blocks.filter(block => contains(block, offset) && !contains(block, stoppedAt))
    return around.sort((one, other) => one.start - other.start)[0]
  }
}

/** Empty unless all of them are known. */
function positionsOf(steps: Step<unknown>): readonly Position[] {
  const positions: Position[] = []
  for (const { generator, site } of framesOf(steps)) {
    const source = site && sourceOfGenerator(generator, site)
    if (site === undefined || source === undefined) return []
    positions.push({ generator, site, source, offset: source.offsetOf(site) })
  }
  return positions
}
