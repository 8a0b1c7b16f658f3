/**
 * Knows which requests have an unknown outcome, and whether the page must therefore stay as it is.
 *
 * Suppose an operator presses "Retry now" in the first row of a list, and the response is lost:
 * 1. The runtime has retried that dead letter, so the next poll would move the second row into its place.
 * 2. The operator sees an error, and presses the same place again, which would retry another letter.
 *
 * So from a request until its answer, queries keep showing their last results (queries.ts).
 */
import { computed, effect, signal } from '@preact/signals'
import { parameters, path } from '../links.ts'

/** The number of requests that are on their way. */
export const sentCount = signal(0)
/** The targets of the requests whose response was lost since the page has last shown the present state. */
const lostTargets = signal<ReadonlySet<string>>(new Set())

export const hasLostResponse = computed(() => lostTargets.value.size > 0)
export const isFrozen = computed(() => sentCount.value > 0 || hasLostResponse.value)

export function isLost(target: string): boolean {
  return lostTargets.peek().has(target)
}

export function setLost(target: string, isNowLost: boolean): void {
  if (isLost(target) === isNowLost) return
  const [targets, one] = [lostTargets.peek(), new Set([target])]
  lostTargets.value = isNowLost ? targets.union(one) : targets.difference(one)
}

/** Lets the page show the present state again, because the operator has turned to something else. */
export function unfreeze(): void {
  lostTargets.value = new Set()
}

// Reading the location makes this effect run after each navigation.
effect(() => {
  void [path.value, parameters.value]
  unfreeze()
})
