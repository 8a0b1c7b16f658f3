/** No activity begins after `stop`, although the stop still waits for a consumer. One test for each kind of runtime. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createRuntime, defineWorkflow, type Runtime, step } from '#runtime/index.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { until, untilMatches, untilTrue } from '#test/support/until.ts'

const limits = { stopMsMax: 120_000, onceGraceMs: 120_000 }

function directoryFor(t: TestContext): string {
  const { path, remove } = temporaryDirectory()
  t.after(remove)
  return path
}

function payoutsUnderConsumer() {
  const begun: number[] = []
  const [payment, handler] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  async function pay(number: number) {
    begun.push(number)
    await payment.promise
  }
  const payouts = defineWorkflow({
    type: 'payouts',
    version: '1',
    types: { emitted: {} as { type: 'begun' } },
    *run({ emit }) {
      emit({ type: 'begun' })
      for (const input of [1, 2]) yield* step('pay', () => pay(input), { input })
    },
  })

  /** Begins the stop during the first payment. `end` lets the handler finish, and checks that no payment has begun. */
  async function beginStop(runtime: Runtime) {
    let isHandling = false
    const group = await runtime.consumerGroup('mail', payouts, { events: ['begun'] })
    group.consume(async () => {
      isHandling = true
      await handler.promise
    })
    await runtime.actor(payouts, 'a').start()
    await untilTrue('the handler and the first payment run', () => isHandling && begun.length === 1)
    const entries = async () => (await Array.fromAsync(runtime.actor(payouts, 'a').history())).length
    const before = await entries()
    const stopped = runtime.stop()
    return {
      /** Ends the first payment, and waits until its result is committed, which makes the second one due. */
      async pay() {
        payment.resolve()
        await untilMatches(entries, count => count > before)
      },
      async end() {
        handler.resolve()
        await stopped
        assert.deepEqual(begun, [1])
      },
    }
  }
  return { payouts, beginStop }
}

for (const isMember of [false, true])
  for (const ifHeld of ['fail', 'take'] as const)
    test(`a stopping ${isMember ? 'member' : 'runtime'} with ifHeld: '${ifHeld}' begins no activity`, async t => {
      const { payouts, beginStop } = payoutsUnderConsumer()
      const cluster = isMember ? { servers: (await serverFor(t)).url, shards: 1, replicas: 1 } : undefined
      const stop = await beginStop(
        await createRuntime({ actors: [payouts], path: directoryFor(t), ifHeld, cluster, limits }),
      )
      await stop.pay()
      await stop.end()
    })

for (const isMember of [false, true])
  test(`a stopping ${isMember ? 'member' : 'runtime'} that takes a shared directory over begins no activity`, async t => {
    const { payouts, beginStop } = payoutsUnderConsumer()
    const cluster = isMember ? { servers: (await serverFor(t)).url, shards: 1, replicas: 1 } : undefined
    const options = { actors: [payouts], path: directoryFor(t), ifHeld: 'share', cluster, limits } as const
    const owner = await createRuntime(options)
    const standby = await createRuntime(options)
    const stop = await beginStop(standby)
    const ownerStopped = owner.stop()
    await stop.pay()
    await ownerStopped
    await until(() => standby.stats())
    await stop.end()
  })
