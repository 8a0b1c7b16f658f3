/** Makes an error whose stack is replaced at once. Capturing a stack is most of the cost of an error. */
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
