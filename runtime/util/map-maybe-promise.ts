/**
 * Like `then`, but synchronous for a value that is not a promise. So calls of one turn keep their order.
 */
export function mapMaybePromise<Input, Output>(
  value: Input | Promise<Input>,
  make: (value: Input) => Output | Promise<Output>,
): Output | Promise<Output> {
  return value instanceof Promise ? value.then(make) : make(value)
}
