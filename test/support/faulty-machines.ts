/** Deliberately faulty machines. */
import { assign, setup } from 'xstate'

/** A counter whose BOOM kills the process, unless `isFixed` returns true. */
export function mortalCounter(isFixed: () => boolean) {
  return setup({
    types: {
      context: {} as { n: number },
      events: {} as { type: 'ADD'; pad?: string } | { type: 'BOOM' },
    },
  }).createMachine({
    id: 'counter',
    context: { n: 0 },
    on: {
      ADD: { actions: assign({ n: ({ context }) => context.n + 1 }) },
      BOOM: {
        actions: assign(() => {
          return isFixed() ? { n: 100 } : die()
        }),
      },
    },
  })
}

/** Its first step kills the process, unless `isFixed` returns true. A `context` function would also be called when the runtime starts. */
export function doomed(isFixed: () => boolean) {
  return setup({ types: { context: {} as { n: number }, events: {} as { type: 'ADD' } } }).createMachine({
    id: 'doomed',
    context: { n: 0 },
    entry: assign(() => (isFixed() ? {} : die())),
    on: { ADD: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
  })
}

function die(): never {
  process.kill(process.pid, 'SIGKILL')
  // The signal may not have arrived yet; the step must not finish before it does.
  for (;;);
}

/** ROLL is nondeterministic: it reads an outside value that differs in a replay. */
export function fickleDice(outside: () => number) {
  return setup({
    types: { context: {} as { sum: number }, events: {} as { type: 'ROLL' } | { type: 'PASS' } },
  }).createMachine({
    id: 'dice',
    context: { sum: 0 },
    on: {
      ROLL: { actions: assign({ sum: ({ context }) => context.sum + outside() }) },
      PASS: { actions: assign({ sum: ({ context }) => context.sum + 1 }) },
    },
  })
}
