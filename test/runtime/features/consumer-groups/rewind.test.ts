/** A reset rewinds a consumer group under its running consumers, or is refused. A fork begins without their leases. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { joined } from '#actors/codec/split-bytes.ts'
import { behavior } from '#actors/model/definition.ts'
import { groupActor } from '#runtime/features/consumer-groups/group-actor.ts'
import type { GroupState } from '#runtime/features/consumer-groups/group-state.ts'
import { NonRetryableError } from '#runtime/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { all } from '#test/support/bank.ts'
import { assertReplays } from '#test/support/engine-fixture.ts'
import { newsroom, publish } from '#test/support/newsroom.ts'
import { until, untilEqual } from '#test/support/until.ts'

const address = 'perdure:group/readers'

async function open() {
  const runtime = new VirtualTimeRuntime({ actors: [newsroom], logger: { warn() {}, error() {} } })
  const { api } = runtime.engine.service
  const group = await runtime.consumerGroup('readers', newsroom, { events: ['story'] })
  return {
    runtime,
    api,
    group,
    seq: async () => (await api.get({ address }))!.seq,
    reset: (toSeq: number, id?: string) => api.reset({ address, toSeq, reason: 'again', ...(id && { id }) }),
    reaches: (field: 'handled' | 'retrying' | 'deadLettered' | 'pending', count: number) =>
      untilEqual(async () => (await group.status())[field], count),
    [Symbol.asyncDispose]: () => runtime.stop(),
  }
}

test('a running consumer gets the events after the entry again, in order, and then those that were waiting', async () => {
  await using w = await open()
  const got: number[] = []
  let isDown = false
  w.group.consume(({ event }) => {
    if (isDown) throw Object.assign(new Error('down'), { retryAfterMs: 3_600_000 })
    got.push(event.n)
  })
  await publish(w.runtime, 'a', 1)
  await w.reaches('handled', 1)
  const seq = await w.seq()
  await publish(w.runtime, 'a', 2)
  await w.reaches('handled', 2)
  isDown = true
  await publish(w.runtime, 'a', 3, 4)
  await w.reaches('retrying', 1)
  isDown = false
  await w.reset(seq, 'ticket-1')
  await w.reaches('handled', 4)
  await w.reset(seq, 'ticket-1')
  await publish(w.runtime, 'a', 5)
  await w.reaches('handled', 5)
  assert.deepEqual(got, [1, 2, 2, 3, 4, 5])
  assertReplays(w.runtime)
})

test('the leases of the entry are over: neither a reset nor a fork waits for them, or counts a lost attempt', async () => {
  await using w = await open()
  const signals: AbortSignal[] = []
  const attempts: number[] = []
  w.group.consume(({ signal, attempt }) => new Promise(() => signals.push(signal) && attempts.push(attempt)))
  await publish(w.runtime, 'a', 1)
  await untilEqual(() => attempts, [1])
  await w.api.fork({ address, key: 'copy' })
  const copy = await w.runtime.consumerGroup('copy', newsroom, { events: ['story'] })
  const attemptsOfCopy: number[] = []
  copy.consume(({ attempt }) => attemptsOfCopy.push(attempt))
  await untilEqual(() => attemptsOfCopy, [1])

  await w.reset(await w.seq())
  await untilEqual(() => attempts, [1, 1])
  assert.deepEqual([signals[0]!.aborted, signals[1]!.aborted], [true, false])
})

test('a retried dead letter that is still waiting outlasts the reset', async () => {
  await using w = await open()
  const first = w.group.consume(() => Promise.reject(new NonRetryableError('never')))
  await publish(w.runtime, 'a', 1)
  await w.reaches('deadLettered', 1)
  await first.stop()
  const seq = await w.seq()
  const [letter] = await all(w.runtime.deadLetters.list())
  await w.runtime.deadLetters.retry(letter!.id)
  await w.reset(seq)
  const got: number[] = []
  w.group.consume(({ event }) => got.push(event.n))
  await untilEqual(() => got, [1])
})

test('a retried dead letter keeps its copy, also if its event was pending at the entry and is deleted since', async () => {
  await using w = await open()
  let fail: (() => void) | undefined
  const first = w.group.consume(
    () => new Promise((_, reject) => (fail = () => reject(new NonRetryableError('never')))),
  )
  await publish(w.runtime, 'a', 1)
  const failNow = await until(() => fail)
  const seq = await w.seq()
  failNow()
  await w.reaches('deadLettered', 1)
  await first.stop()
  const publisher = w.runtime.actor(newsroom, 'a')
  await publisher.send({ type: 'CLOSE' })
  await w.runtime.advance('2h')
  await untilEqual(() => publisher.getSnapshot(), undefined)
  const [letter] = await all(w.runtime.deadLetters.list())
  await w.runtime.deadLetters.retry(letter!.id)
  await w.reset(seq)
  const got: number[] = []
  w.group.consume(({ event }) => got.push(event.n))
  await w.reaches('pending', 0)
  assert.deepEqual(got, [1])
})

test("a fork gets each event once and in order, although a dead letter of the original's was retried", async () => {
  await using w = await open()
  const atSeq = await w.seq()
  const first = w.group.consume(
    ({ event }) => event.n === 2 && Promise.reject(new NonRetryableError('never')),
  )
  await publish(w.runtime, 'a', 1, 2)
  await w.reaches('deadLettered', 1)
  await first.stop()
  const [letter] = await all(w.runtime.deadLetters.list())
  await w.runtime.deadLetters.retry(letter!.id)
  await w.api.fork({ address, key: 'copy', atSeq })
  const copy = await w.runtime.consumerGroup('copy', newsroom, { events: ['story'] })
  const got: number[] = []
  copy.consume(({ event }) => got.push(event.n))
  await publish(w.runtime, 'a', 3)
  await untilEqual(() => got.at(-1), 3)
  assert.deepEqual(got, [1, 2, 3])
})

test('an event type that was added after the entry stays, so its consumer goes on', async () => {
  await using w = await open()
  const seq = await w.seq()
  const first = w.group.consume(() => {})
  await publish(w.runtime, 'a', 1, { type: 'rumour' })
  await w.reaches('handled', 1)
  await first.stop()
  const wider = await w.runtime.consumerGroup('readers', newsroom, { events: ['story', 'rumour'] })
  const got: string[] = []
  wider.consume(({ event }) => got.push(event.type))
  await w.reset(seq)
  await untilEqual(() => got, ['story', 'rumour'])
})

test('a reset undoes a removal, but does not go back to an earlier group of the name, or to none', async () => {
  await using w = await open()
  const seq = await w.seq()
  await publish(w.runtime, 'a', 1)
  await w.group.remove()
  const removedSeq = await w.seq()
  await w.reset(seq)
  const consumer = w.group.consume(() => {})
  await w.reaches('handled', 1)
  await consumer.stop()

  const refusal = {
    code: 'NotHandled',
    message: /cannot go back to entry .* a new group whose option 'from'/,
  }
  await assert.rejects(w.reset(removedSeq), refusal)
  await w.group.remove()
  await w.runtime.consumerGroup('readers', newsroom)
  const lastSeq = await w.seq()
  await assert.rejects(w.reset(seq), refusal)
  assert.equal(await w.seq(), lastSeq)
})

test('a group does not go back to before a new incarnation of the log, which uses positions again', async () => {
  await using w = await open()
  const { logic, prepareRestore } = groupActor()[behavior]
  const stored = logic.decode(joined(w.runtime.engine.shard.journal.read(address)!.record.state))
  const stateIn = (incarnation: number) => {
    const context = { ...(logic.snapshot(stored).context as object), incarnation }
    return logic.encode({ ...(stored as object), context })
  }
  const resetFrom = (incarnation: number) =>
    prepareRestore!({
      ...{ operation: 'reset', id: 'r', address, seq: 1, async *laterEntries() {} },
      ...{ state: joined(stateIn(1)), presentState: joined(stateIn(incarnation)) },
    })
  await resetFrom(1)
  await assert.rejects(resetFrom(2), /restored or moved since/)
})

test('a reset uses no id of a lease again, so a late result cannot acknowledge a rewound event', async () => {
  await using w = await open()
  const seq = await w.seq()
  const signals: AbortSignal[] = []
  w.group.consume(({ signal }) => new Promise(() => signals.push(signal)))
  const leaseOfAttempt = async (count: number) => {
    await untilEqual(() => signals.length, count)
    return ((await w.api.get({ address }))!.context as GroupState).pending[0]!.lease!
  }
  await publish(w.runtime, 'a', 1)
  const before = await leaseOfAttempt(1)
  await w.reset(seq)
  assert.ok((await leaseOfAttempt(2)) > before)
})
