/** Lets many callers share one read, without giving any of them a result that is older than its call. */

/** Runs one read at a time. All calls that are made during one share the next. */
export function coalesced<Result>(read: () => Promise<Result>): () => Promise<Result> {
  let running: Promise<unknown> = Promise.resolve()
  let next: Promise<Result> | undefined
  const begin = (): Promise<Result> => {
    next = undefined
    return read()
  }
  return () => {
    next ??= running.then(begin, begin)
    running = next
    return next
  }
}
