/**
 * Plain objects and arrays for what a step or a request soon discards. After a burst of work, V8 allocates the values of a literal in the old generation,
 * where they keep all that they refer to alive until a full collection. It does not do so for constructors and rest parameters.
 */

/** Makes a constructor of `assign`, which must set all required fields. Its objects are plain, so they can be stored and compared. */
export function plainConstructor<Value, Args extends unknown[]>(
  assign: (this: Value, ...args: Args) => void,
): new (
  ...args: Args
) => Value {
  assign.prototype = Object.prototype
  return assign as unknown as new (
    ...args: Args
  ) => Value
}

export function arrayOf<Items extends unknown[]>(...items: Items): Items {
  return items
}

/** A copy of an object literal that holds closures or states for the time of a request. Only the copy lives on, so V8 keeps both young. */
export function shortLived<Value extends object>(literal: Value): Value {
  return Object.assign({}, literal)
}
