/** The actor of the cluster's life. It records the numbers that it gets, and publishes each of them. */
import { z } from 'zod'
import type { defineStore } from '#runtime/index.ts'

/** @param define the function of the build that is to run the actor */
export function defineTally(define: typeof defineStore) {
  return define({
    type: 'tally',
    version: '1',
    create: () => undefined,
    store: {
      context: { last: 0, outOfOrder: 0 },
      schemas: { emitted: { added: z.object({ n: z.number() }) } },
      on: {
        ADD: ({ last, outOfOrder }, { n }: { n: number }, enqueue) => {
          enqueue.emit.added({ n })
          return { last: n, outOfOrder: outOfOrder + (n === last + 1 ? 0 : 1) }
        },
      },
    },
  })
}
