/**
 * Finds the generators of a workflow's own functions that take steps, as `pay(order)` does in `yield* pay(order)`.
 *
 * Such a generator never passes through Perdure's code. But `yield*` asks it for its iterator, and then calls that iterator's
 * `next`. So `Symbol.iterator` is wrapped once for all generators, and while a body runs, it lets `next` report whether a step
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
const { next } = prototype
const ofData = new WeakSet<Generator>()

let watcher: GeneratorWatcher | undefined
let depth = 0
let isWrapped = false

/** Returns the watcher before, which must be restored in a `finally`. */
export function watchGenerators(by: GeneratorWatcher | undefined): GeneratorWatcher | undefined {
  if (!isWrapped) wrapIterator()
  const before = watcher
  watcher = by
  return before
}

/** Does nothing if the prototype is frozen. */
function wrapIterator(): void {
  isWrapped = true
  const original = prototype[Symbol.iterator]
  function iterator(this: Generator): Generator {
    const isWatched = watcher !== undefined && depth < DEPTH_MAX && this.next === next
    if (isWatched && Object.isExtensible(this) && !ofData.has(this)) this.next = watchedNext
    return original.call(this)
  }
  Reflect.defineProperty(prototype, Symbol.iterator, { value: iterator, writable: true, configurable: true })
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
