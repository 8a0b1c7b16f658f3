/**
 * Deliberately faulty actors, for members in child processes. `counter` has a command that kills the process, unless
 * `FAULT_FIXED` is set. `dice` reads `FAULT_SALT`, which differs between processes. `ticker` runs activities until
 * STOP. `archive` has a large state. The activity of `worker` kills the process on the input `deadly`, unless
 * `FAULT_FIXED` is set.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { assign, setup } from 'xstate'
import { activity, defineMachine } from '#runtime/index.ts'
import { workerOf } from './engine-worker.ts'
import { doomed, fickleDice, mortalCounter } from './faulty-machines.ts'

export const counter = defineMachine({
  machine: mortalCounter(() => process.env.FAULT_FIXED === 'yes'),
  version: '1',
  create: () => undefined,
})

/** Creating this actor kills the process. */
export const unborn = defineMachine({
  machine: doomed(() => process.env.FAULT_FIXED === 'yes'),
  version: '1',
  create: () => undefined,
})

export const worker = workerOf(async ({ input }) => {
  await sleep(input === 'deadly' ? 20 : 300)
  if (input === 'deadly' && process.env.FAULT_FIXED !== 'yes') process.kill(process.pid, 'SIGKILL')
  return input
})

export const dice = defineMachine({
  machine: fickleDice(() => Number(process.env.FAULT_SALT)),
  version: '1',
  create: () => undefined,
})

export const ticker = defineMachine({
  machine: setup({
    types: { context: {} as { ticks: number }, events: {} as { type: 'STOP' } },
    actors: { tick: activity<string, undefined>(async () => 'x'.repeat(1_000)) },
  }).createMachine({
    id: 'ticker',
    context: { ticks: 0 },
    initial: 'ticking',
    on: { STOP: '.stopped' },
    states: {
      ticking: {
        invoke: {
          src: 'tick',
          onDone: {
            target: 'ticking',
            reenter: true,
            actions: assign({ ticks: ({ context }) => context.ticks + 1 }),
          },
        },
      },
      stopped: {},
    },
  }),
  version: '1',
  create: () => undefined,
})

/** Distinct texts of about a kilobyte each. */
const PAGES: readonly string[] = Array.from({ length: 100 }, (_, page) =>
  Array.from({ length: 210 }, (_, word) => ((page * 1_009 + word * 7_919) % 1_000_003).toString(36)).join(
    ' ',
  ),
)

export const archive = defineMachine({
  machine: setup({
    types: {
      context: {} as { pages: readonly string[]; written: number },
      events: {} as { type: 'WRITE'; page: number; text: string },
    },
  }).createMachine({
    id: 'archive',
    context: { pages: PAGES, written: 0 },
    on: {
      WRITE: {
        actions: assign(({ context: { pages, written }, event: { page, text } }) => ({
          pages: pages.with(page, text),
          written: written + 1,
        })),
      },
    },
  }),
  version: '1',
  create: () => undefined,
})
