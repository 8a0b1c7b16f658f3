/** A program that reports its time on request, from a clock that may be skewed. */
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { applySkew } from './skewed-clock.ts'

applySkew()
const clock = new SystemClock()
process.on('message', (message: unknown) => {
  if (message === 'now?') process.send?.({ now: clock.now(), elapsed: clock.elapsed() })
})
process.on('disconnect', () => process.exit())
process.send?.('ready')
