/** Limits how many tasks run at the same time. The others begin in the order of their calls. */

export function limitConcurrency(max: number): <Result>(task: () => Promise<Result>) => Promise<Result> {
  const waiting: (() => void)[] = []
  let running = 0
  return async task => {
    if (running < max) running++
    else await new Promise<void>(begin => waiting.push(begin))
    try {
      return await task()
    } finally {
      // A waiting task takes over this task's slot, so `running` falls only if no task waits.
      const begin = waiting.shift()
      if (begin === undefined) running--
      else begin()
    }
  }
}
