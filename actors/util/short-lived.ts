/**
 * Makes plain objects and arrays that V8 always allocates in its young generation, for values that a step or a request
 * soon discards.
 *
 * After a burst of work, V8 begins to allocate the values of a literal in the old generation. There they keep
 * everything that they refer to alive until a full collection. V8 does not do that for constructors and rest
 * parameters, so these functions use those.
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
