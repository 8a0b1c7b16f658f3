/**
 * Helpers for prototypes and properties that also work on the objects of another realm.
 *
 * Jest and `vitest --pool=vmThreads` run each test file in a realm with its own built-in classes. Node's own functions,
 * such as `response.json()` and `structuredClone()`, then return objects of another realm, whose prototype is not this
 * `Object.prototype`. Such objects are treated like local ones. So are the dates of these runners' fake timers, which
 * are instances of a subclass.
 */

/** The built-in class, also if fake timers have replaced the global. */
export const NativeDate = new Date(0).constructor as DateConstructor

/** For each prototype of another realm, the one of the same name here. */
const counterparts = new WeakMap<object, object>()

/** The prototype that the value would have in this realm; its own if that is not a built-in class. */
export function prototypeHere(value: object): object | null {
  const prototype: object | null = Object.getPrototypeOf(value)
  if (prototype === Object.prototype || prototype === Array.prototype || prototype === null) return prototype
  let counterpart = counterparts.get(prototype)
  if (counterpart === undefined) {
    counterpart = counterpartOf(prototype)
    counterparts.set(prototype, counterpart)
  }
  return counterpart
}

/** Whether it is an error of any class and realm. */
export function isError(value: object): value is Error {
  if (value instanceof Error) return true
  for (let at: object | null = value; at !== null; at = Object.getPrototypeOf(at))
    if (prototypeHere(at) === Error.prototype) return true
  return false
}

/** Returns the prototype of the same built-in class in this realm, or the given one if its class is not built in. */
function counterpartOf(prototype: object): object {
  const type: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value
  // Fake timers mark their `Date` class with `isFake`.
  if (typeof type === 'function' && Reflect.get(type, 'isFake') === true && 'getTime' in prototype)
    return NativeDate.prototype
  if (typeof type !== 'function' || type.prototype !== prototype) return prototype
  // Only a built-in class has no source text. A user's class that is called `Map` must not be taken for the global one.
  if (!/\{\s*\[native code\]\s*\}$/.test(Function.prototype.toString.call(type))) return prototype
  const here: unknown = type.name === 'Date' ? NativeDate : Reflect.get(globalThis, type.name)
  return typeof here === 'function' ? here.prototype : prototype
}

const NO_FIELDS = {}

/**
 * Prepares an ordinary object for `for…in`, which unlike `Object.keys` allocates no list. That loop also visits
 * inherited keys. So if a program has added an enumerable property to `Object.prototype`, this returns a copy without
 * a prototype, and otherwise the object itself. A check of each key would double the loop's time.
 */
export function withoutInherited(object: object): Readonly<Record<string, unknown>> {
  for (const _ in NO_FIELDS) return { __proto__: null, ...object }
  return object as Record<string, unknown>
}

/** Sets an own property of any name, also `__proto__`. */
export function setOwn(object: object, key: string, value: unknown): void {
  if (key === '__proto__')
    Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true })
  else (object as Record<string, unknown>)[key] = value
}
