/**
 * An activity's error decides whether and when it is retried, and reaches the log, the history and the
 * caller.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { inspect } from 'node:util'
import { setup } from 'xstate'
import { joined } from '#actors/codec/split-bytes.ts'
import { activity, defineMachine, NonRetryableError } from '#runtime/index.ts'
import { assertReplays, engineFixture, historyOf } from '#test/support/engine-fixture.ts'
import { workerOf } from '#test/support/engine-worker.ts'

/** Like the errors of the `openai` package: a subclass whose `name` is still `Error`. */
class ApiError extends Error {
  readonly status = 429
}
class RateLimitError extends ApiError {}

function refuse(): never {
  throw new RateLimitError('slow down', {
    cause: Object.assign(new Error('the connection was closed'), { code: 'ECONNRESET' }),
  })
}

/** Starts one worker, advances an hour, and returns the time of each attempt. */
async function triesOf(thrown: () => never, retry: object): Promise<number[]> {
  const tries: number[] = []
  let now = () => 0
  const worker = workerOf(
    async () => {
      tries.push(now())
      return thrown()
    },
    { retry: { attempts: 3, initialMs: 10, ...retry } },
  )
  await using rt = await engineFixture([worker])
  now = () => rt.clock.now()
  await rt.actor(worker, 'w').start({ arg: undefined })
  await rt.advance(3600_000)
  assertReplays(rt)
  return tries
}

suite('an error', () => {
  for (const name of ['RateLimitError', 'ApiError', 'Error', 'ECONNRESET'])
    test(`is final if nonRetryable lists ${name}: its class, base class or cause's code`, async () => {
      assert.equal((await triesOf(refuse, { nonRetryable: [name] })).length, 1)
    })

  test('is retried if nonRetryable lists only other names', async () => {
    assert.equal((await triesOf(refuse, { nonRetryable: ['Object', 'Declined', 'TypeError'] })).length, 3)
  })

  test('sets the minimum wait before the next attempt with retryAfterMs', async () => {
    const [first = 0, second = 0, third = 0] = await triesOf(() => {
      throw Object.assign(new Error('slow down'), { retryAfterMs: 90_000 })
    }, {})
    assert.ok(second - first >= 90_000 && second - first < 91_000, `${second - first} ms`)
    assert.ok(third - second >= 90_000)
  })

  test('is logged once with stack, actor, entry and attempt; only its entry has the stack', async () => {
    const worker = workerOf(async () => refuse(), { retry: { attempts: 2, initialMs: 1 } })
    const logged: object[] = []
    const warn = (facts: object) => void logged.push(facts)
    await using rt = await engineFixture([worker], {}, { warn, error: warn })
    const w = rt.actor(worker, 'w')
    await w.start({ arg: undefined })
    await rt.advance(60_000)
    const facts = logged as { actor: string; entry: number; attempt: number; error: { stack: string } }[]
    assert.deepEqual(
      facts.map(({ actor, entry, attempt }) => [actor, entry, attempt]),
      [
        ['worker/w', 2, 1],
        ['worker/w', 4, 2],
      ],
    )
    for (const { error } of facts) assert.match(error.stack, /at refuse .*caused by Error: the connection/s)
    const where = (await historyOf(w)).filter(entry => inspect(entry, { depth: 9 }).includes('at refuse'))
    assert.deepEqual(
      where.map(entry => entry.seq),
      [2, 4],
    )
    const { record } = rt.engine.shard.host.read('worker/w')!
    assert.equal(Buffer.from(joined(record.state)).includes('at refuse'), false)
    const { error } = (await w.getSnapshot())!.context
    assert.equal((error as { cause?: Error } | undefined)?.cause?.message, 'the connection was closed')
  })
})

test('`output()` of an actor that ended in an error gives that error as the cause', async () => {
  const charge = activity(
    async () => {
      throw Object.assign(new Error('no funds'), { name: 'Declined', code: 'E_FUNDS', details: { short: 7 } })
    },
    { retry: { attempts: 1 } },
  )
  const machine = setup({ actors: { charge } }).createMachine({ id: 'payment', invoke: { src: 'charge' } })
  const payment = defineMachine({ machine, version: '1' })
  await using rt = await engineFixture([payment])
  const p = rt.actor(payment, 'p')
  await p.start(undefined)
  await rt.advance(0)
  await assert.rejects(p.output(), ({ code, message, cause }: Error & { code: string }) => {
    assert.deepEqual([code, message], ['StepFailed', 'payment/p failed on entry 2: no funds'])
    const { name, ...logged } = cause as Error & { code: string; details: unknown }
    assert.deepEqual({ name, ...logged }, { name: 'Declined', code: 'E_FUNDS', details: { short: 7 } })
    return true
  })
})

test('a SuppressedError is not retried if either of its errors is non-retryable', async () => {
  const attemptsAfter = async (ofDisposal: Error, ofBlock: Error) => {
    const thrown = () => {
      throw new SuppressedError(ofDisposal, ofBlock)
    }
    return (await triesOf(thrown, {})).length
  }
  const [final, passing] = [new NonRetryableError('declined'), new Error('down')]
  assert.equal(await attemptsAfter(passing, passing), 3)
  assert.equal(await attemptsAfter(passing, final), 1)
  assert.equal(await attemptsAfter(final, passing), 1)
})
