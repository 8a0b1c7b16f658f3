/**
 * Finds the generators of a workflow's own functions that take steps, as `pay(order)` does in `yield* pay(order)`.
 *
 * A generator runs only once. If a workflow keeps `const payment = pay(order)` and yields it again, as in a retry loop,
 * JavaScript runs nothing and gives `undefined`, so the workflow would go on as if it had paid. steps.ts marks the
 * generators that are found here, to report that mistake. pending-stop.ts uses them to tell which `finally` blocks the
 * code is in.
 *
 * Such a generator never passes through Perdure's code. But `yield*` asks it for its iterator, and then calls that iterator's
 * `next`. So while a body runs, `Symbol.iterator` of all generators is replaced by one that lets `next` report whether a step
 * began. A generator that yields anything but a step is one of data, and is left alone from then on.
 */

import { here } from '#actors/util/here.ts'
import { sharedByCopies } from '#actors/util/other-copies.ts'
import { callSites } from '../common/call-sites.ts'

export interface GeneratorWatcher {
  /** Rises when a step begins. */
  readonly stepsBegun: number
  /** Called when a generator has taken a step, also again. */
  markOwn(generator: Generator): void
  /** Called when a generator has yielded data, which it may do between steps. */
  unmark(generator: Generator): void
  /** Called when a generator has returned a value. */
  markReturned(generator: Generator): void
  /** Called when a generator has taken a step while an iterator helper runs it. */
  noteHelper(): void
}

/** Each watched generator adds a frame to the stack, which must not end a deep recursion earlier. */
const DEPTH_MAX = 64

const prototype: Generator = Object.getPrototypeOf(function* () {}).prototype
const { next, [Symbol.iterator]: original } = prototype
// The prototype of generators only inherits `Symbol.iterator`. This gives it a property of its own to switch.
Reflect.defineProperty(prototype, Symbol.iterator, { value: original, writable: true, configurable: true })
/** The generators that have yielded data instead of a step. */
const ofData = new WeakSet<Generator>()

let watcher: GeneratorWatcher | undefined
/** The location of the copy of Perdure whose body runs now, and what another copy has thrown into its present turn. */
export const runningCopy = sharedByCopies<{ path: string | undefined; mistake: Error | undefined }>(
  'runningCopy',
  { path: undefined, mistake: undefined },
)
/** The watched generators that run now, outermost first. */
const running: Generator[] = []

/**
 * Makes `by` the watcher, or ends the watching if `by` is undefined. Returns the previous watcher, which the caller
 * must restore in a `finally`. If the prototype of generators is frozen, no generator is watched.
 */
export function watchGenerators(by: GeneratorWatcher | undefined): GeneratorWatcher | undefined {
  const before = watcher
  watcher = by
  runningCopy.path = by && here
  // Deleting the property would be slow, so it keeps the function that it would inherit.
  if (Object.isExtensible(prototype)) prototype[Symbol.iterator] = by === undefined ? original : iterator
  return before
}

/** Takes the place of `Symbol.iterator`, and begins to watch the generator, unless its `next` was replaced before. */
function iterator(this: Generator): Generator {
  const isWatched = watcher !== undefined && running.length < DEPTH_MAX && this.next === next
  if (isWatched && Object.isExtensible(this) && !ofData.has(this)) this.next = watchedNext
  return original.call(this)
}

/** Takes the place of `next` in a watched generator, and tells the watcher what the generator has done. */
function watchedNext(this: Generator, ...given: unknown[]): IteratorResult<unknown> {
  // A loop reads `next` only once, so it may still call this function after the generator was unwatched.
  const by = this.next === watchedNext ? watcher : undefined
  const before = by?.stepsBegun
  running.push(this)
  try {
    const result = next.call(this, given[0])
    if (by?.stepsBegun !== before && isCalledByHelper(watchedNext, given)) by?.noteHelper()
    // If `stepsBegun` has not changed, the generator has yielded or returned without taking a step.
    if (result.done !== true && this.next === watchedNext && by?.stepsBegun === before) unwatch(this)
    if (result.done === true && result.value !== undefined && by?.stepsBegun === before)
      by?.markReturned(this)
    return result
  } finally {
    running.pop()
    if (by?.stepsBegun !== before) by?.markOwn(this)
  }
}

/**
 * Whether an iterator helper, such as `flatMap`, has called a generator's `next`. A helper passes no value on, so the
 * generator's steps would not get their results. `yield*` always passes an argument, so the stack is rarely needed.
 * @param given the arguments of that call
 */
export function isCalledByHelper(callee: () => unknown, given: readonly unknown[]): boolean {
  if (given.length > 0) return false
  const [caller] = callSites(callee, 1)
  return (
    caller?.getTypeName() === 'Iterator' && caller.getFunctionName() === 'next' && !caller.getLineNumber()
  )
}

/**
 * Returns the watched generators that are running now, each with the position at which it runs.
 * @param sites the whole stack, outermost first
 */
export function runningGenerators(sites: readonly NodeJS.CallSite[]) {
  // Without the built-in frames, such as `next`, the frame after each `watchedNext` is that of a watched generator.
  const inCode = sites.filter(site => Boolean(site.getLineNumber()) && !site.isNative())
  const places = inCode.filter((_, index) => inCode[index - 1]?.getFunctionName() === watchedNext.name)
  // The frames are matched with `running` by their order, which works only if the stack shows all of them.
  if (places.length !== running.length) return []
  return places.map((site, index) => ({ generator: running[index]!, site }))
}

function unwatch(generator: Generator): void {
  ofData.add(generator)
  Reflect.deleteProperty(generator, 'next')
  watcher?.unmark(generator)
}

/** The watcher of the body that runs now, if one does. */
export function runningWatcher(): GeneratorWatcher | undefined {
  return watcher
}
