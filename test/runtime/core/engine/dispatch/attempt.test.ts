import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { assertReplays, engineFixture, gate, historyOf, suspendedBy } from '#test/support/engine-fixture.ts'
import { workerOf } from '#test/support/engine-worker.ts'

type Worker = ReturnType<typeof workerOf>

/** Starts one worker, advances time by `ms`, and returns its outcome, activity calls and history. */
async function outcomeOf(worker: Worker, ms = 3600_000, arg: unknown = undefined) {
  await using rt = await engineFixture([worker])
  const w = rt.actor(worker, 'w')
  await w.start({ arg })
  await rt.advance(ms)
  const { value, context } = (await w.getSnapshot())!
  assertReplays(rt)
  return {
    value,
    error: context.error,
    result: context.result,
    calls: rt.calls('work'),
    history: await historyOf(w),
    bug: suspendedBy(rt, w.id),
  }
}

const hang = () => new Promise<never>(() => {})

class BankError extends Error {
  readonly code: string
  override readonly name = 'BankError'
  readonly details = { account: 7 }
  constructor(code: string) {
    super(`the bank says ${code}`)
    this.code = code
  }
}

suite('an activity that throws', () => {
  test('is retried until its attempts are used up; the machine gets the full last error', async () => {
    const worker = workerOf(
      async ({ attempt }) => {
        throw new BankError(`E${attempt}`)
      },
      { retry: { attempts: 3 } },
    )
    const { value, error, calls } = await outcomeOf(worker)
    assert.equal(value, 'failed')
    assert.ok(error instanceof Error)
    assert.deepEqual(
      { ...error, name: error?.name, message: error?.message },
      {
        name: 'BankError',
        errorClasses: ['BankError'],
        message: 'the bank says E3',
        code: 'E3',
        details: { account: 7 },
      },
    )
    assert.deepEqual(
      calls.map(call => call.attempt),
      [1, 2, 3],
    )
    assert.equal(new Set(calls.map(call => call.idempotencyKey)).size, 1)
  })

  for (const nonRetryable of ['BankError', 'BLOCKED'])
    test(`is not retried when ${nonRetryable} is listed in nonRetryable`, async () => {
      const worker = workerOf(
        async () => {
          throw new BankError('BLOCKED')
        },
        { retry: { nonRetryable: [nonRetryable] } },
      )
      const { error, calls } = await outcomeOf(worker)
      assert.equal(error?.code, 'BLOCKED')
      assert.equal(calls.length, 1)
    })

  test('a non-error value synchronously fails with that value', async () => {
    for (const what of ['a string', undefined, { code: 42, message: 'an object' }]) {
      const worker = workerOf(
        () => {
          throw what
        },
        { retry: { attempts: 1 } },
      )
      const { value, error } = await outcomeOf(worker, 10)
      assert.equal(value, 'failed')
      assert.deepEqual(error, what)
    }
  })

  test('an error larger than the payload limit has it truncated', async () => {
    const worker = workerOf(
      async () => {
        throw Object.assign(new Error('x'.repeat(2_000_000)), { details: 'y'.repeat(2_000_000), code: 'BIG' })
      },
      { retry: { attempts: 1 } },
    )
    const { value, error } = await outcomeOf(worker, 10)
    assert.equal(value, 'failed')
    assert.equal(error?.code, 'BIG')
    assert.ok(JSON.stringify(error).length < 100_000, `${JSON.stringify(error).length} characters`)
  })
})

suite('an activity that hangs', () => {
  test('fails by its attempt deadline, and is tried again', async () => {
    const signals: AbortSignal[] = []
    const worker = workerOf(
      async ({ attempt, signal }) => {
        signals.push(signal)
        return attempt < 3 ? hang() : 'at last'
      },
      { attemptMs: 5_000, retry: { initialMs: 10 } },
    )
    const { value, result, history } = await outcomeOf(worker)
    assert.deepEqual([value, result], ['done', 'at last'])
    assert.deepEqual(
      signals.map(signal => signal.aborted),
      [true, true, false],
    )
    const first = history[1]?.command
    assert.ok(first?.kind === 'result' && first.outcome.status === 'error')
    assert.deepEqual([first.outcome.error.code, first.outcome.retry], ['Timeout', true])
    assert.match(first.outcome.error.message, /work: no result within 5000 ms/)
  })

  test('fails at the overall deadline; no attempt runs or starts after it', async () => {
    const begun: number[] = []
    let now = () => 0
    const worker = workerOf(
      () => {
        begun.push(now())
        return hang()
      },
      { attemptMs: 4_000, overallMs: 10_000, retry: { initialMs: 1_000, maxMs: 1_000, factor: 1 } },
    )
    await using rt = await engineFixture([worker])
    now = () => rt.clock.now()
    const w = rt.actor(worker, 'w')
    const born = now()
    await w.start({})
    await rt.advance(9_999)
    assert.ok((await w.getSnapshot())?.matches('working'))
    await rt.advance(1)
    const { value, context } = (await w.getSnapshot())!
    assert.equal(value, 'failed')
    assert.equal(context.error?.code, 'Timeout')
    assert.ok(begun.every(at => at < born + 10_000))
    assert.equal(begun.length, 3)
    await rt.advance(100_000)
    assert.equal(begun.length, 3)
  })

  test('is not restarted if the process was down past the overall deadline', async () => {
    const worker = workerOf(hang, { overallMs: 10_000 })
    await using rt = await engineFixture([worker])
    const w = rt.actor(worker, 'w')
    await w.start({})
    await rt.advance(1)
    assert.equal(rt.calls('work').length, 1)
    rt.engine.shard.host.kill()
    rt.clock.moveTo(rt.clock.now() + 60_000)
    await rt.crash()
    await rt.advance(0)
    const { value, context } = (await w.getSnapshot())!
    assert.deepEqual([value, context.error?.code], ['failed', 'Timeout'])
    assert.equal(rt.calls('work').length, 1)
  })

  test('and ignores its signal has its late result dropped', async () => {
    const late = gate<string>()
    const worker = workerOf(() => late.opened, { attemptMs: 100, retry: { attempts: 1 } })
    await using rt = await engineFixture([worker])
    const w = rt.actor(worker, 'w')
    await w.start({})
    await rt.advance(100)
    assert.equal((await w.getSnapshot())?.value, 'failed')
    const { length } = await historyOf(w)
    late.open('too late')
    await rt.advance(1)
    assert.equal((await historyOf(w)).length, length)
  })
})

suite('the result of an activity', () => {
  const bad: [string, unknown, RegExp][] = [
    ['a function', () => {}, /function/],
    ['a nested function', { a: [{ b: () => {} }] }, /a\[0\]\.b|a.0.b/],
    ['a symbol', Symbol('s'), /symbol/],
    ['a class instance', new (class Tool {})(), /Tool/],
    ['a cycle', cycle(), /cycle/],
    ['a WeakMap', new WeakMap(), /WeakMap/],
  ]
  for (const [what, value, says] of bad)
    test(`is ${what}: keeping it is a bug, without a retry`, async () => {
      const { value: state, error, calls, bug } = await outcomeOf(workerOf(async () => value))
      assert.deepEqual([state, error], ['working', undefined])
      assert.match(bug ?? '', says)
      assert.equal(calls.length, 1)
    })

  test('is too large: the error names the actor, the size and the limit', async () => {
    const { value, error, calls, bug } = await outcomeOf(workerOf(async () => 'x'.repeat(524_289)))
    assert.deepEqual([value, error], ['working', undefined])
    assert.match(bug ?? '', /\d+ bytes, at most 524288/)
    assert.equal(calls.length, 1)
  })

  test('may be undefined', async () => {
    const { value, result } = await outcomeOf(workerOf(async () => undefined))
    assert.deepEqual([value, result], ['done', undefined])
  })

  test('keeps dates, maps, sets, bigints and bytes intact', async () => {
    const result = {
      at: new Date(5),
      seen: new Map([['a', new Set([1n])]]),
      bytes: new Uint8Array([1]),
      no: undefined,
    }
    assert.deepEqual((await outcomeOf(workerOf(async () => result))).result, result)
  })
})

suite('a heartbeat', () => {
  test('that stops fails the attempt; the next gets its last details, also after a crash', async () => {
    const lasts: unknown[] = []
    const worker = workerOf(
      async ({ attempt, heartbeat, lastHeartbeat }) => {
        lasts.push(lastHeartbeat)
        heartbeat({ page: attempt * 10 })
        if (attempt === 2) heartbeat()
        return attempt < 4 ? hang() : 'done'
      },
      { heartbeatMs: 1_000, retry: { initialMs: 10_000, maxMs: 10_000 } },
    )
    await using rt = await engineFixture([worker])
    const w = rt.actor(worker, 'w')
    await w.start({})
    await rt.advance(1_000)
    await rt.crash()
    await rt.advance(60_000)
    assert.equal((await w.getSnapshot())?.value, 'done')
    assert.deepEqual(lasts, [undefined, { page: 10 }, { page: 20 }, { page: 30 }])
    const errors = (await historyOf(w)).flatMap(({ command }) =>
      command.kind === 'result' && command.outcome.status === 'error' ? [command.outcome.error] : [],
    )
    assert.match(errors[0]?.message ?? '', /work: no heartbeat within 1000 ms/)
    assertReplays(rt)
  })

  test('reaches the next attempt when the process crashes during the attempt', async () => {
    const lasts: unknown[] = []
    const worker = workerOf(async ({ attempt, heartbeat, lastHeartbeat }) => {
      lasts.push(lastHeartbeat)
      if (attempt === 3) return 'done'
      heartbeat({ attempt, page: 1 })
      heartbeat({ attempt, page: 2 })
      return hang()
    })
    await using rt = await engineFixture([worker])
    const w = rt.actor(worker, 'w')
    await w.start({})
    await rt.advance(0)
    await rt.crash()
    await rt.advance(5_000)
    await rt.crash()
    await rt.advance(0)
    assert.equal((await w.getSnapshot())?.value, 'done')
    // The first heartbeat is stored at once, later ones every five seconds.
    assert.deepEqual(lasts, [undefined, { attempt: 1, page: 1 }, { attempt: 2, page: 2 }])
    assertReplays(rt)
  })

  test('that repeats in time keeps the attempt alive', async () => {
    let beat = () => {}
    const answer = gate<string>()
    const worker = workerOf(
      ({ heartbeat }) => {
        beat = heartbeat
        return answer.opened
      },
      { heartbeatMs: 1_000 },
    )
    await using rt = await engineFixture([worker])
    const w = rt.actor(worker, 'w')
    await w.start({})
    await rt.advance(1)
    for (let n = 0; n < 5; n++) {
      beat()
      await rt.advance(900)
    }
    answer.open('alive')
    await rt.advance(1)
    assert.equal((await w.getSnapshot())?.context.result, 'alive')
  })

  test('over the payload limit throws in the activity', async () => {
    const worker = workerOf(async ({ heartbeat }) => heartbeat('x'.repeat(600_000)), {
      retry: { attempts: 1 },
    })
    const { error } = await outcomeOf(worker)
    assert.match(error?.message ?? '', /heartbeat.*at most 524288/)
  })
})

suite('an activity’s input', () => {
  test('is a copy: changes by one attempt reach neither the next attempt nor the journal', async () => {
    const seen: unknown[] = []
    const worker = workerOf(
      async ({ input, attempt }) => {
        const { items } = input as { items: number[] }
        seen.push([...items])
        items.push(99)
        if (attempt < 3) throw new Error('again')
      },
      { retry: { initialMs: 1 } },
    )
    const { value } = await outcomeOf(worker, 1_000, { items: [1] })
    assert.equal(value, 'done')
    assert.deepEqual(seen, [[1], [1], [1]])
  })
})

test('events that an activity emits reach current listeners and are not stored', async () => {
  const worker = workerOf(async ({ emit }) => {
    emit({ type: 'TOKEN' })
    return 'said'
  })
  await using rt = await engineFixture([worker])
  const w = rt.actor(worker, 'w')
  const heard: unknown[] = []
  w.on('TOKEN' as never, event => heard.push(event))
  await w.start({})
  await rt.advance(0)
  assert.deepEqual(heard, [{ type: 'TOKEN' }])
  const kept = (await historyOf(w)).map(one => one.command.kind)
  assert.deepEqual(kept, ['start', 'result'])
  assert.deepEqual(
    [...rt.engine.shard.journal.commits(0)].flatMap(one => one.published),
    [],
  )
})

function cycle(): object {
  const itself: Record<string, unknown> = {}
  itself.again = itself
  return itself
}
