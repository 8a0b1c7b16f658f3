/**
 * Like `then`, but synchronous for a value that is not a promise. So calls of one turn keep their order.
 */
export function mapMaybePromise<Given, Made>(
  value: Given | Promise<Given>,
  make: (value: Given) => Made | Promise<Made>,
): Made | Promise<Made> {
  return value instanceof Promise ? value.then(make) : make(value)
}
