/** Client contract for local and remote runtimes: waits, changes and subscriptions. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setup } from 'xstate'
import { TimeoutError } from '#actors/errors/errors.ts'
import { type DurableSnapshot, defineMachine } from '#runtime/index.ts'
import type { counterMachine } from '#test/support/engine-counter.ts'
import { historyOf } from '#test/support/engine-fixture.ts'
import { workerOf } from '#test/support/engine-worker.ts'
import { until, untilEqual } from '#test/support/until.ts'
import { add, counter } from './client.contract.ts'
import type { FixtureMaker } from './client-fixtures.ts'

const journey = defineMachine({
  machine: setup({ types: { events: {} as { type: 'GO' }, tags: {} as 'late' } }).createMachine({
    id: 'journey',
    initial: 'out',
    states: {
      out: {
        initial: 'far',
        states: { far: { on: { GO: 'near' } }, near: { on: { GO: '#home' }, tags: 'late' } },
      },
      home: { id: 'home', type: 'final' },
    },
  }),
  version: '1',
  create: () => undefined,
})

export function clientFollowingContract(name: string, fixture: FixtureMaker): void {
  suite(`${name}: an ask with until`, () => asksContract(fixture))
  suite(`${name}: waiting for a named state`, () => namesContract(fixture))
  suite(`${name}: a wait`, () => waitsContract(fixture))
  suite(`${name}: changes`, () => changesContract(fixture))
  suite(`${name}: a listener`, () => listenersContract(fixture))
}

function asksContract(fixture: FixtureMaker): void {
  test('waits for the first matching state, at or after its own step', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const asked = c.ask(add(1), { until: s => s.context.n >= 5 })
    for (let n = 0; n < 6; n++) await c.send(add(1))
    const { snapshot, handled } = await asked
    assert.deepEqual([snapshot.context.n, handled], [5, true])
    assert.equal((await c.ask(add(1), { until: s => s.context.n >= 5 })).snapshot.context.n, 8)
  })

  test('repeated with its id searches the history from its own step on, not before', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    await c.send(add(100))
    assert.equal((await c.ask(add(-98), { id: 'x' })).snapshot.context.n, 2)
    for (let n = 0; n < 10; n++) await c.send(add(1))
    await c.send(add(-10))
    await w.crash()
    const { snapshot, duplicate } = await c.ask(add(-98), { id: 'x', until: s => s.context.n >= 7 })
    assert.deepEqual([snapshot.context.n, snapshot.seq, duplicate], [7, 8, true])
  })

  test('that times out reports its command id, and a retry with that id works', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    let id = ''
    await assert.rejects(c.ask(add(1), { until: s => s.context.n >= 2, timeoutMs: 300 }), error => {
      assert.ok(error instanceof TimeoutError)
      assert.deepEqual([error.code, error.retryable, error.actorId], ['Timeout', true, 'counter/c'])
      assert.match(error.message, /300 ms/)
      id = (error.details as { commandId: string }).commandId
      assert.ok(error.message.includes(`'${id}'`))
      return true
    })
    // The timeout aborts a `fetch`, perhaps before its request is sent.
    if (w.isWeb) await c.ask(add(1), { id })
    await c.send(add(1))
    const again = await c.ask(add(1), { id, until: s => s.context.n >= 2 })
    assert.deepEqual([again.duplicate, again.snapshot.context.n], [true, 2])
    assert.equal((await c.getSnapshot())?.context.n, 2)
  })

  test('is aborted by its signal, with the signal’s reason', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const reason = new Error('no more')
    await assert.rejects(c.ask(add(1), { signal: AbortSignal.abort(reason) }), reason)
    const controller = new AbortController()
    const asked = assert.rejects(c.ask(add(1), { until: () => false, signal: controller.signal }), reason)
    await c.waitFor(s => s.context.n === 1)
    controller.abort(reason)
    await asked
  })

  test('keeps waiting across a crash', async () => {
    const result = Promise.withResolvers<string>()
    let attempts = 0
    const slow = workerOf(() => {
      attempts++
      return result.promise
    })
    await using w = await fixture([slow], { stopMsMax: 10 })
    const worker = w.client.actor(slow, 'w')
    const asked = worker.ask({ type: 'POKE' }, { start: {}, until: s => s.matches('done') })
    await worker.waitFor(s => s.seq === 2)
    // A runtime that stops begins no attempt.
    await untilEqual(() => attempts, 1)
    await w.crash()
    // The next runtime repeats the attempt, unless a shared directory was handed over in time to let it go on.
    result.resolve('done')
    assert.equal((await asked).snapshot.context.result, 'done')
  })

  test('whose predicate throws rejects with that error', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const mistake = new TypeError('in the condition')
    const until = () => {
      throw mistake
    }
    await assert.rejects(c.ask(add(1), { until }), mistake)
    await assert.rejects(c.waitFor(until), mistake)
  })
}

function namesContract(fixture: FixtureMaker): void {
  test('start, ask and waitFor accept a state path, a tag or done', async () => {
    await using w = await fixture([journey])
    const j = w.client.actor(journey, 'j')
    const started = j.start(undefined, { until: 'out.near' })
    const late = j.waitFor('#late')
    await j.waitFor('out')
    const asked = j.ask({ type: 'GO' }, { until: 'done' })
    const { snapshot, created } = await started
    assert.deepEqual([snapshot.value, snapshot.seq, created], [{ out: 'near' }, 2, true])
    assert.ok(snapshot.matches({ out: 'near' }) && snapshot.hasTag('late'))
    assert.equal((await late).seq, 2)
    await j.send({ type: 'GO' })
    const { snapshot: last, handled } = await asked
    assert.deepEqual([last.status, last.value, handled], ['done', 'home', true])
    assert.equal((await j.waitFor('home')).seq, 3)
  })

  test('a repeated command id finds a past state in the history since that command', async () => {
    await using w = await fixture([journey])
    const j = w.client.actor(journey, 'j')
    await j.start(undefined, { id: 'birth' })
    await j.send({ type: 'GO' })
    await j.send({ type: 'GO' })
    await w.crash()
    const again = await j.start(undefined, { id: 'birth', until: 'out.near' })
    assert.deepEqual([again.duplicate, again.snapshot.seq, again.snapshot.value], [true, 2, { out: 'near' }])
  })

  test('a name that can match no state is refused before anything is sent', async () => {
    await using w = await fixture([journey])
    const j = w.client.actor(journey, 'j')
    const refused = { code: 'InvalidEvent', message: /'#'/ }
    const until = '#' as '#late'
    await assert.rejects(j.start(undefined, { until }), refused)
    await assert.rejects(j.ask({ type: 'GO' }, { until }), refused)
    await assert.rejects(j.waitFor(until), refused)
    assert.equal(await j.getSnapshot(), undefined)
  })

  test('more waiting asks than recentCommandsMax do not block the awaited event', async () => {
    const slow = workerOf(() => new Promise(() => {}))
    const recentCommandsMax = 8
    await using w = await fixture([slow], { stopMsMax: 10, recentCommandsMax })
    const worker = w.client.actor(slow, 'w')
    const asked = Array.from({ length: recentCommandsMax + 4 }, () =>
      worker.ask({ type: 'POKE' }, { start: {}, until: 'left', timeoutMs: 120_000 }),
    )
    await worker.waitFor('working')
    await worker.send({ type: 'LEAVE' })
    for (const { snapshot } of await Promise.all(asked)) assert.equal(snapshot.value, 'left')
  })

  test('a timeout reports the command id to retry with', async () => {
    await using w = await fixture([journey])
    const j = w.client.actor(journey, 'j')
    await assert.rejects(j.start(undefined, { id: 'birth', until: 'home', timeoutMs: 300 }), error => {
      assert.ok(error instanceof TimeoutError)
      assert.equal((error.details as { commandId: string }).commandId, 'birth')
      return true
    })
    // The timeout may come before the command is applied, and may abort a `fetch` before its request is sent.
    if (w.isWeb) assert.equal((await j.start(undefined, { id: 'birth' })).created, true)
    assert.equal((await j.waitFor('out')).seq, 1)
  })
}

function waitsContract(fixture: FixtureMaker): void {
  test('finds the current state or a future one, even before the actor exists', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const coming = c.waitFor(s => s.context.n === 2)
    await c.send(add(1))
    await c.send(add(1))
    await c.send(add(1))
    assert.equal((await coming).seq, 3)
    assert.equal((await c.waitFor(s => s.context.n === 3)).seq, 4)
  })

  test('skips no state under load', async () => {
    await using w = await fixture([counter], { commitCommandsMax: 16 })
    const c = w.client.actor(counter, 'c')
    await c.start({ from: 0 })
    const seen: number[] = []
    const waiting = c.waitFor(s => {
      seen.push(s.seq)
      return s.context.n === 120
    })
    await Promise.all(Array.from({ length: 120 }, () => c.send(add(1))))
    await waiting
    const first = seen[0]!
    assert.deepEqual(seen, upTo(first, 121))
  })

  test('times out', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const expected = { code: 'Timeout', retryable: true, message: /counter\/c/ }
    await assert.rejects(
      c.waitFor(() => false, { timeoutMs: 10 }),
      expected,
    )
    await assert.rejects(c.output({ timeoutMs: 10 }), expected)
  })

  test('for the output resolves once the actor is done', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const coming = c.output()
    await c.send(add(3))
    await c.send({ type: 'STOP' })
    assert.deepEqual([await coming, await c.output()], [3, 3])
  })
}

type Changes = AsyncIterable<Pick<DurableSnapshot<typeof counterMachine>, 'seq'>>

const upTo = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, n) => from + n)

async function seqs(changes: Changes, until: number, between = async () => {}): Promise<number[]> {
  const seen: number[] = []
  for await (const { seq } of changes) {
    seen.push(seq)
    await between()
    if (seq >= until) break
  }
  return seen
}

function changesContract(fixture: FixtureMaker): void {
  test('include past and live states without gaps, under load, for fast and slow readers', async () => {
    await using w = await fixture([counter], { commitCommandsMax: 8, readAheadEntriesMax: 16 })
    const c = w.client.actor(counter, 'c')
    for (let n = 0; n < 20; n++) await c.send(add(1))
    const slow = () => new Promise<void>(resolve => setImmediate(resolve))
    const readers = [
      seqs(c.changes({ afterSeq: 0 }), 121),
      seqs(c.changes({ afterSeq: 0 }), 121, slow),
      seqs(c.changes({ afterSeq: 15 }), 121, slow),
    ]
    await Promise.all(Array.from({ length: 100 }, () => c.send(add(1))))
    assert.deepEqual(await Promise.all(readers), [upTo(1, 121), upTo(1, 121), upTo(16, 121)])
  })

  test('start at the call by default, not at the first read', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    await c.send(add(1))
    const changes = c.changes()
    await c.send(add(1))
    await c.send(add(1))
    assert.deepEqual(await seqs(changes, 4), [3, 4])
  })

  test('omit the entries of activity heartbeats', async () => {
    let beat = (_: unknown) => {}
    const slow = workerOf(({ heartbeat }) => {
      beat = heartbeat
      return new Promise(() => {})
    })
    await using w = await fixture([slow], { stopMsMax: 10, heartbeatStoreMs: 0 })
    const worker = w.client.actor(slow, 'w')
    await worker.start({})
    const live = seqs(worker.changes({ afterSeq: 1 }), 8)
    for (const page of [1, 2]) {
      await worker.send({ type: 'POKE' })
      beat({ page })
      await until(async () => (await historyOf(worker)).length === 1 + 2 * page || undefined)
    }
    await worker.send({ type: 'POKE' })
    await worker.send({ type: 'POKE' })
    await worker.send({ type: 'LEAVE' })
    assert.deepEqual(await live, [2, 4, 6, 7, 8])
    assert.deepEqual(await seqs(worker.changes({ afterSeq: 0 }), 8), [1, 2, 4, 6, 7, 8])
    assert.deepEqual(await seqs(worker.changes({ afterSeq: 2 }), 4), [4])
  })

  test('of an actor that does not exist yet begin with its first state', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const reading = seqs(c.changes(), 2)
    await c.send(add(1))
    assert.deepEqual(await reading, [1, 2])
  })

  test('after a seq beyond the history are refused: it may be another history', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    await c.send(add(1))
    await assert.rejects(seqs(c.changes({ afterSeq: 3 }), 1), {
      code: 'NotFound',
      details: { atSeq: 3, lastSeq: 2 },
    })
    const reading = seqs(c.changes({ afterSeq: 2 }), 1)
    await c.send(add(1))
    assert.deepEqual(await reading, [3])
  })

  test('continue across crashes without gaps or duplicates', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const reading = seqs(c.changes({ afterSeq: 0 }), 13)
    for (let round = 0; round < 3; round++) {
      await w.crash()
      for (let n = 0; n < 4; n++) await c.send(add(1))
    }
    assert.deepEqual(await reading, upTo(1, 13))
  })

  test('carry the state as of each entry', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    for (let n = 1; n <= 4; n++) await c.send(add(n))
    const sums: number[] = []
    for await (const { context, seq } of c.changes({ afterSeq: 1 })) {
      sums.push(context.n)
      if (seq === 5) break
    }
    assert.deepEqual(sums, [1, 3, 6, 10])
  })

  test('end on abort: while waiting, while being read, and before the first read', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    await c.send(add(1))
    const controller = new AbortController()
    const { signal } = controller
    const seen: number[] = []
    const waiting = seqs(c.changes({ afterSeq: 0, signal }), 99, async () => {
      seen.push(1)
      if (seen.length === 2) setImmediate(() => controller.abort())
    })
    assert.deepEqual(await waiting, [1, 2])
    assert.deepEqual(await seqs(c.changes({ afterSeq: 0, signal }), 99), [])
    const second = new AbortController()
    const reading = seqs(c.changes({ afterSeq: 0, signal: second.signal }), 99, async () => second.abort())
    assert.deepEqual(await reading, [1])
  })
}

function listenersContract(fixture: FixtureMaker): void {
  test('receives each new state until it unsubscribes', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const seen: number[] = []
    const subscription = c.subscribe(({ seq }) => void seen.push(seq))
    const other: number[] = []
    await c.send(add(1))
    const late = c.subscribe(({ seq }) => void other.push(seq))
    await c.send(add(1))
    while (seen.length < 3 || other.length < 1) await new Promise(setImmediate)
    subscription.unsubscribe()
    await c.send(add(1))
    while (other.length < 2) await new Promise(setImmediate)
    late.unsubscribe()
    assert.deepEqual(
      [seen, other],
      [
        [1, 2, 3],
        [3, 4],
      ],
    )
  })

  test('is refused at once if it is no function, such as an observer', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    assert.throws(() => c.subscribe({ next() {} } as never), {
      code: 'InvalidEvent',
      message: /a function as the listener of subscribe, found an observer: pass its 'next'/,
    })
    assert.throws(() => c.on('*', undefined as never), { code: 'InvalidEvent', message: /found undefined/ })
  })

  test('receives each state once across crashes', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    const seen: number[] = []
    const subscription = c.subscribe(({ seq }) => void seen.push(seq))
    for (let round = 0; round < 3; round++) {
      await c.send(add(1))
      await w.crash()
      await c.send(add(1))
    }
    while ((seen.at(-1) ?? 0) < 7) await new Promise(setImmediate)
    subscription.unsubscribe()
    assert.deepEqual(seen, upTo(1, 7))
  })

  test('receives emitted events, also after a crash, until it unsubscribes', async () => {
    await using w = await fixture([counter])
    const c = w.client.actor(counter, 'c')
    await c.send(add(1))
    const heard: number[] = []
    const subscription = c.on('ADDED', event => void heard.push(event.n))
    await c.send(add(2))
    while (heard.length < 1) await new Promise(setImmediate)
    await w.crash()
    // A remote listener misses events that are emitted before it has resubscribed.
    while (heard.length < 2) await c.send(add(3))
    subscription.unsubscribe()
    await c.send(add(4))
    assert.deepEqual([heard[0], new Set(heard.slice(1))], [2, new Set([3])])
  })
}
