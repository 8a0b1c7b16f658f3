/**
 * Gives `now()` and `elapsed()` of every virtual clock in this process different origins, as the system's clock has.
 * In users' test runtimes both return the same number, so a test could not notice code that confuses the two.
 * The test runner loads this module before any test file.
 */
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'

/** The system's `elapsed()` counts from the start of the process, and a runtime starts about this much later. */
const FIRST_ELAPSED_MS = 1_000

const firstReadAt = new WeakMap<VirtualClock, number>()

VirtualClock.prototype.elapsed = function (this: VirtualClock): number {
  const originMs = firstReadAt.get(this) ?? this.now()
  firstReadAt.set(this, originMs)
  return FIRST_ELAPSED_MS + this.now() - originMs
}
