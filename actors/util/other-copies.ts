/**
 * What the copies of Perdure in one process have in common. A command line that is installed apart from its project loads two, and so do
 * workspaces with different peers. A step then runs code of both: the engine of one, and the logic of the other.
 *
 * Invariant: the copies may be of different releases, so what is shared under a name keeps its form.
 */

/** The value that the first copy has given for that name. */
export function sharedByCopies<Value>(name: string, initial: Value): Value {
  const key = Symbol.for(`perdure.${name}`)
  if (!Reflect.has(globalThis, key)) Reflect.defineProperty(globalThis, key, { value: initial })
  // If `globalThis` is frozen, the property could not be defined, and each copy keeps its own value.
  return Reflect.get(globalThis, key) ?? initial
}

/** Makes `instanceof` true also for the instances of that class in other copies, whose private fields cannot be read. Subclasses are not affected. */
export function recognizeInCopies(name: string, type: { readonly prototype: object }): void {
  const brand = Symbol.for(`perdure.${name}`)
  Object.defineProperty(type.prototype, brand, { value: true })
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      if (typeof value !== 'object' || value === null) return false
      // A subclass inherits this method, and gets the ordinary `instanceof`.
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value)
      return Object.getPrototypeOf(value)?.[brand] === true
    },
  })
}
