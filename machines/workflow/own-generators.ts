/**
 * Finds the generators of a workflow's own functions that take steps, as `pay(order)` does in `yield* pay(order)`.
 *
 * Such a generator never passes through Perdure's code. But `yield*` asks it for its iterator, and then calls that iterator's
 * `next`. So while a body runs, `Symbol.iterator` of all generators is replaced by one that lets `next` report whether a step
 * began. A generator that yields anything but a step is one of data, and is left alone from then on.
 */

export interface GeneratorWatcher {
  /** Rises when a step begins. */
  readonly stepsBegun: number
  /** Called when a generator has taken a step, also again. */
  markOwn(generator: Generator): void
  /** Called when a generator has yielded data, which it may do between steps. */
  unmark(generator: Generator): void
}

/** Each watched generator adds a frame to the stack, which must not end a deep recursion earlier. */
const DEPTH_MAX = 64

const prototype: Generator = Object.getPrototypeOf(function* () {}).prototype
const { next, [Symbol.iterator]: original } = prototype
Reflect.defineProperty(prototype, Symbol.iterator, { value: original, writable: true, configurable: true })
const ofData = new WeakSet<Generator>()

let watcher: GeneratorWatcher | undefined
let depth = 0

/** Returns the watcher before, which must be restored in a `finally`. Does nothing more if the prototype is frozen. */
export function watchGenerators(by: GeneratorWatcher | undefined): GeneratorWatcher | undefined {
  const before = watcher
  watcher = by
  // Deleting the property would be slow, so it keeps the function that it would inherit.
  if (Object.isExtensible(prototype)) prototype[Symbol.iterator] = by === undefined ? original : iterator
  return before
}

function iterator(this: Generator): Generator {
  const isWatched = watcher !== undefined && depth < DEPTH_MAX && this.next === next
  if (isWatched && Object.isExtensible(this) && !ofData.has(this)) this.next = watchedNext
  return original.call(this)
}

function watchedNext(this: Generator, value: unknown): IteratorResult<unknown> {
  // A loop keeps the function that it has begun with.
  if (this.next !== watchedNext) return next.call(this, value)
  const before = watcher?.stepsBegun
  depth++
  try {
    const result = next.call(this, value)
    if (result.done !== true && watcher?.stepsBegun === before) unwatch(this)
    return result
  } finally {
    depth--
    if (watcher?.stepsBegun !== before) watcher?.markOwn(this)
  }
}

function unwatch(generator: Generator): void {
  ofData.add(generator)
  Reflect.deleteProperty(generator, 'next')
  watcher?.unmark(generator)
}
