/** A workflow that holds a seat with `using`, and tells by `instanceof` why its charge has failed. */
import { defineWorkflow, step } from '#runtime/index.ts'

const OfGateway = (() => class TimeoutError extends Error {})()
const OfShop = (() => class TimeoutError extends Error {})()
class CardError extends Error {}
class Declined extends CardError {}

export function seatOf(versioned: { version: string }) {
  return defineWorkflow({
    ...versioned,
    type: 'seat',
    types: {
      events: {} as { type: 'LEAVE' },
      emitted: {} as { type: 'judged' | 'freed' | 'sold'; matches?: string },
    },
    *run({ emit, receive, shield }) {
      let matches = ''
      using _seat = { [Symbol.dispose]: () => emit({ type: 'freed', matches }) }
      try {
        const thrown = () => new OfGateway('slow', { cause: new Declined('no funds') })
        yield* step('charge', () => Promise.reject(thrown()), { retry: { attempts: 1 } })
      } catch (error) {
        matches = [error instanceof OfShop, (error as Error).cause instanceof CardError].join()
      }
      emit({ type: 'judged', matches })
      yield* shield(receive('LEAVE'))
      emit({ type: 'sold' })
    },
  })
}
