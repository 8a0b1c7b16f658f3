/**
 * Makes an error without capturing a stack, which is most of the cost of an error. It is for callers that give the
 * error another stack anyway.
 */
export function stackless(make: () => Error): Error {
  const { stackTraceLimit } = Error
  // An assignment would throw where the built-in classes are frozen.
  Reflect.set(Error, 'stackTraceLimit', 0)
  try {
    return make()
  } finally {
    Reflect.set(Error, 'stackTraceLimit', stackTraceLimit)
  }
}
