import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { assign, createMachine } from 'xstate'
import { Stepper, underEither } from '../../stepping.ts'

underEither(() => {
  /** Forces a full garbage collection, so that only retained memory remains. */
  function collect(): void {
    setFlagsFromString('--expose-gc')
    runInNewContext('gc')()
    // With other flags, the later files of this process would miss the compile cache.
    setFlagsFromString('--no-expose-gc')
  }

  test('distinct event types that only a wildcard matches do not leak memory', () => {
    const stepper = new Stepper(
      createMachine({
        initial: 'a',
        context: { n: 0 },
        states: { a: { on: { '*': { actions: assign({ n: ({ context }) => context.n + 1 }) } } } },
      }),
    )
    const fill = (from: number, count: number) => {
      for (let each = from; each < from + count; each++) stepper.send(`stranger-${each}`)
      collect()
      return process.memoryUsage().heapUsed
    }
    const warm = fill(0, 5_000)
    const later = fill(5_000, 15_000)
    assert.equal(stepper.state.context.n, 20_000)
    // XState alone retains about 0.3 KB per event type and state: 9 MB here.
    assert.ok(later - warm < 2_000_000, `${later - warm} bytes more`)
  })
})
