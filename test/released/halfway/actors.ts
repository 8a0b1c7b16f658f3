/** Workflows that 1.7 has stored halfway through the cases whose rules format 13 has changed. */

import { setup } from 'xstate'
import {
  activity,
  defineMachine,
  defineWorkflow,
  type Step,
  saga,
  sleep,
  starts,
  step,
  undo,
} from '#runtime/index.ts'

export const world = {
  /** While it is set, slow calls never return. */
  isBeforeUpgrade: false,
  /** `key call`, for each slow call that has begun. */
  begun: new Set<string>(),
  /** `key call`, for each call that has succeeded. */
  done: [] as string[],
}

async function slowly(name: string): Promise<void> {
  world.begun.add(name)
  if (world.isBeforeUpgrade) await new Promise(() => {})
  world.done.push(name)
}

const payment = defineMachine({
  version: '1',
  machine: setup({ actors: { charge: activity(() => slowly('startedMachine charge')) } }).createMachine({
    id: 'payment',
    invoke: { src: 'charge' },
  }),
})

export const order = defineWorkflow({
  type: 'order',
  version: '1',
  types: { events: {} as { type: 'GO' } | { type: 'PAID' }, emitted: {} as { type: 'OPENED' } },
  actors: { pay: starts(payment) },
  *run({ begin, continueAsNew, emit, key, pay, race, receive }, isNextRun: boolean): Step<unknown> {
    const act = (name: string) => step(name, () => void world.done.push(`${key} ${name}`))
    const slow = (name: string) => step(name, () => slowly(`${key} ${name}`), { attemptMs: '1h' })
    function* guarded(work: () => Step<unknown>, cleanUp: () => Step<unknown>): Step<void> {
      try {
        yield* work()
      } finally {
        yield* cleanUp()
      }
    }
    function* payThenUndo(): Step<void> {
      yield* slow('charge')
      yield* undo(() => act('refund'))
      yield* sleep('1d')
    }
    function* book(): Step<void> {
      yield* undo(() => act('refund'))
      yield* act('charge')
      yield* sleep('1d')
    }
    const lockedTask = () =>
      begin(
        guarded(
          () => sleep('1d'),
          () => slow('unlock'),
        ),
      )

    if (isNextRun) return (yield* receive('PAID', { timeoutMs: 0 }))?.type ?? 'next run'
    switch (key) {
      case 'stoppedSaga':
        return yield* guarded(
          () => saga(payThenUndo),
          () => slow('unlock'),
        )
      case 'awaitedCharge':
        return yield* saga(function* () {
          yield* act('reserve')
          yield* undo(() => act('release'))
          yield* payThenUndo()
        })
      case 'interruptedFinally':
        return yield* guarded(
          () =>
            guarded(
              () => act('charge'),
              () => slow('refund'),
            ),
          () => slow('unlock'),
        )
      case 'lostRace':
      case 'racing':
        yield* race({ booked: book(), other: receive('GO') })
        return yield* receive('GO')
      case 'losingRace':
        return yield* race({ booked: guarded(book, () => slow('unlock')), other: receive('GO') })
      case 'startedMachine':
        yield* undo(() => slow('refund'))
        return yield* pay({ key })
      case 'returned':
        yield* lockedTask()
        return void (yield* begin(act('receipt')))
      case 'restarting':
        yield* lockedTask()
        return yield* guarded(
          () => continueAsNew(true),
          () => act('skipped'),
        )
      case 'takenEvent':
        emit({ type: 'OPENED' })
        yield* begin(receive('PAID'))
        yield* receive('GO')
        return yield* continueAsNew(true)
    }
  },
})

export const actors = [order, payment]
