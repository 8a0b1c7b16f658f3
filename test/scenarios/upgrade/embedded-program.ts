/**
 * Opens a data directory with the given build of Perdure, takes its booking one step further, and prints the payments.
 */
import assert from 'node:assert/strict'
import type * as Perdure from '#runtime/index.ts'
import { until } from '#test/support/until.ts'
import { BOOKING_EVENTS, BOOKING_PAYMENTS, defineBooking } from './booking.ts'

const [build, path, step] = process.argv.slice(2) as [string, string, 'start' | 'defer' | 'pay']
const perdure = (await import(build)) as typeof Perdure
const paid: string[] = []
const { booking } = await defineBooking(build, step !== 'start', async ({ input }) => paid.push(input))
const runtime = await perdure.createRuntime({
  actors: [booking],
  path,
  queues: step === 'pay' ? {} : 'elsewhere',
})
const handle = runtime.actor(booking, 'b')
if (step === 'start') await handle.start()
if (step === 'defer') for (const event of BOOKING_EVENTS) assert.equal((await handle.send(event)).held, true)
if (step === 'pay') {
  await until(() => paid.length >= BOOKING_PAYMENTS.length || undefined)
  await handle.waitFor('confirmed')
}
await runtime.stop()
console.log(JSON.stringify(paid))
