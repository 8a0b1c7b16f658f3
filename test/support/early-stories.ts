/**
 * Seeded messages for bookings, and how each booking ends in XState itself if every call returns before the next
 * message.
 */
import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate } from 'node:timers/promises'
import { type AnyActorLogic, type AnyEventObject, createActor, fromPromise, setup } from 'xstate'
import { activity, defineMachine } from '#runtime/index.ts'
import { Random } from '#test/simulation/random.ts'

function machineWith(pay: AnyActorLogic) {
  const paying = (input: unknown, onDone: string) => ({ invoke: { src: 'pay' as const, input, onDone } })
  return setup({ actors: { pay } }).createMachine({
    id: 'booking',
    initial: 'charging',
    states: {
      charging: paying(100, 'unconfirmed'),
      unconfirmed: { on: { CONFIRM: 'confirmed', CANCEL: 'refunding' }, after: { 86400000: 'refunding' } },
      confirmed: {
        on: {
          REFUND: { guard: ({ event }) => event.cents <= 40, target: 'crediting' },
          CANCEL: 'refunding',
          CHECK_OUT: 'settling',
        },
      },
      crediting: paying(({ event }: { event: AnyEventObject }) => -event.cents, 'confirmed'),
      settling: paying(400, 'stayed'),
      refunding: paying(-100, 'canceled'),
      stayed: { type: 'final' },
      canceled: { type: 'final' },
    },
  })
}

/** The gateway is down until the directory has its file `ledger`. */
export function bookingIn(directory: string, defer = ['CONFIRM', 'REFUND', 'CANCEL', 'CHECK_OUT']) {
  const ledger = join(directory, 'ledger')
  const pay = activity(
    async ({ input, idempotencyKey, actor }) => {
      if (!existsSync(ledger)) throw new Error('the gateway is down')
      appendFileSync(ledger, `${idempotencyKey} ${actor.id} ${input}\n`)
    },
    { retry: { maxMs: '2s' } },
  )
  return defineMachine({ machine: machineWith(pay), version: '1', defer })
}

/** Like a gateway, it counts each key once. */
export function paymentsOf(directory: string, id: string): string[] {
  const lines = new Set(readFileSync(join(directory, 'ledger'), 'utf8').split('\n'))
  return [...lines].map(line => line.split(' ')).flatMap(([, actor, cents]) => (actor === id ? [cents!] : []))
}

export async function drawStory(seed: number) {
  const random = new Random(seed, 'early')
  const payments: unknown[] = []
  const model = createActor(machineWith(fromPromise(async ({ input }) => payments.push(input)))).start()
  const events: AnyEventObject[] = []
  await setImmediate()
  for (let request = 0; request < 6 && model.getSnapshot().status === 'active'; request++) {
    const type = random.weighted({ CONFIRM: request === 0 ? 20 : 1, REFUND: 5, CANCEL: 1, CHECK_OUT: 1 })
    for (let clicks = random.pick([1, 1, 2]), cents = random.pick([10, 25, 60]); clicks > 0; clicks--) {
      events.push({ type, request, cents })
      model.send({ type, request, cents })
    }
    await setImmediate()
  }
  const ending = `${model.getSnapshot().value} ${payments}`
  model.stop()
  return { key: `b-${seed}`, events, ending }
}
