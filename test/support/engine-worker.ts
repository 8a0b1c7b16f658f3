/** An actor that runs one activity and stores its result or error. For tests of activities. */
import { assign, setup } from 'xstate'
import { type ActivityArguments, type ActivityOptions, activity, defineMachine } from '#machines/index.ts'

type Run = (call: ActivityArguments<unknown, { type: string }>) => Promise<unknown>

/** The error as a machine sees it. */
export interface RecordedError {
  readonly name: string
  readonly message: string
  readonly code?: string
  readonly details?: unknown
}

/** `working` until the activity has ended, then `done` or `failed`. LEAVE cancels the invocation; AGAIN restarts it. */
export function workerOf(run: Run, options?: ActivityOptions) {
  const machine = setup({
    types: {
      input: {} as { arg?: unknown },
      context: {} as { arg: unknown; result?: unknown; error?: RecordedError },
      events: {} as { type: 'LEAVE' } | { type: 'AGAIN' } | { type: 'POKE' },
    },
    actors: { work: activity<unknown, unknown, { type: string }>(run, options) },
  }).createMachine({
    id: 'worker',
    context: ({ input }) => ({ arg: input.arg }),
    initial: 'working',
    states: {
      working: {
        invoke: {
          src: 'work',
          id: 'work',
          input: ({ context }: { context: { arg: unknown } }) => context.arg,
          onDone: { target: 'done', actions: assign({ result: ({ event }) => event.output }) },
          onError: {
            target: 'failed',
            actions: assign({ error: ({ event }) => event.error as RecordedError }),
          },
        },
        on: { LEAVE: 'left', AGAIN: { target: 'working', reenter: true }, POKE: {} },
      },
      done: {},
      failed: {},
      left: { on: { AGAIN: 'working' } },
    },
  })
  return defineMachine({ machine, version: '1' })
}
