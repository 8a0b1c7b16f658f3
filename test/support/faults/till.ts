/**
 * Actors whose every step can be traced. A `till` counts, sends each addition to a `tally`, emits it, and pays. The
 * payment gateway deduplicates by idempotency key; the receipt printer does not, so that activity has `once`. Both are
 * files, so that the members of a cluster share them.
 */
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { assign, emit, sendTo, setup } from 'xstate'
import { readAttemptToken } from '#actors/model/attempt-token.ts'
import { taskNameOf } from '#runtime/core/engine/step/calls/attempt-commands.ts'
import { activity, defineMachine, ref } from '#runtime/index.ts'

/** The duration of each activity. */
const WORK_MS = 250

/** One event of an activity attempt, as recorded outside the runtime. */
export interface Run {
  readonly work: 'pay' | 'print'
  readonly key: string
  /** The task, as results and operations name it. */
  readonly task: string
  readonly attempt: number
  readonly member: string
  /** `again`: the gateway had already made this payment. */
  readonly what: 'begun' | 'again' | 'ended'
}

/** @param member the member that runs the activities. Clients need only the types and omit both arguments. */
function works(directory = '', member = '') {
  const note = (token: string, run: Omit<Run, 'member' | 'task'>) => {
    const task = taskNameOf(readAttemptToken(token))
    appendFileSync(join(directory, 'runs.ndjson'), `${JSON.stringify({ ...run, task, member })}\n`)
  }
  const pay = activity<string>(
    async ({ idempotencyKey: key, attempt, token }) => {
      note(token, { work: 'pay', key, attempt, what: isNew(directory, key) ? 'begun' : 'again' })
      await delay(WORK_MS)
      note(token, { work: 'pay', key, attempt, what: 'ended' })
      return key
    },
    { retry: { attempts: 20, initialMs: 50 } },
  )
  const print = activity<string>(
    async ({ idempotencyKey: key, attempt, token }) => {
      note(token, { work: 'print', key, attempt, what: 'begun' })
      await delay(WORK_MS)
      note(token, { work: 'print', key, attempt, what: 'ended' })
      return key
    },
    { once: true },
  )
  return { pay, print }
}

/** Creates the key's file exclusively, so only one caller in all processes gets true. */
function isNew(directory: string, key: string): boolean {
  try {
    mkdirSync(join(directory, 'payments'), { recursive: true })
    writeFileSync(join(directory, 'payments', encodeURIComponent(key)), '', { flag: 'wx' })
    return true
  } catch {
    return false
  }
}

export function runsIn(directory: string): Run[] {
  try {
    const lines = readFileSync(join(directory, 'runs.ndjson'), 'utf8').split('\n')
    return lines.filter(line => line !== '').map(line => JSON.parse(line) as Run)
  } catch {
    return []
  }
}

export const tally = defineMachine({
  machine: setup({
    types: { context: {} as { heard: number }, events: {} as { type: 'HEARD' } },
  }).createMachine({
    id: 'tally',
    context: { heard: 0 },
    on: { HEARD: { actions: assign({ heard: ({ context }) => context.heard + 1 }) } },
  }),
  version: '1',
  create: () => undefined,
})

export function tillOf(directory?: string, member?: string) {
  const { pay, print } = works(directory, member)
  const machine = setup({
    types: {
      context: {} as { added: number; paid: number; printed: number; unknown: number },
      events: {} as { type: 'ADD'; tally: string } | { type: 'PAY' },
      emitted: {} as { type: 'ADDED'; added: number },
    },
    actors: { pay, print },
  }).createMachine({
    id: 'till',
    context: { added: 0, paid: 0, printed: 0, unknown: 0 },
    on: {
      ADD: {
        actions: [
          assign({ added: ({ context }) => context.added + 1 }),
          emit(({ context }) => ({ type: 'ADDED', added: context.added })),
          sendTo(({ event }) => ref<{ type: 'HEARD' }>('tally', event.tally), { type: 'HEARD' }),
        ],
      },
    },
    initial: 'idle',
    states: {
      idle: { on: { PAY: 'paying' } },
      paying: {
        invoke: {
          src: 'pay',
          onDone: { target: 'printing', actions: assign({ paid: ({ context }) => context.paid + 1 }) },
        },
      },
      printing: {
        invoke: {
          src: 'print',
          onDone: { target: 'idle', actions: assign({ printed: ({ context }) => context.printed + 1 }) },
          onError: { target: 'idle', actions: assign({ unknown: ({ context }) => context.unknown + 1 }) },
        },
      },
    },
  })
  return defineMachine({ machine, version: '1', create: () => undefined })
}
