import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import * as fc from 'fast-check'
import { InvalidEventError, type PerdureError } from '#actors/errors/errors.ts'
import { HeapBudget } from '#actors/limits/heap-budget.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Delivery } from '#actors/ports/inbox.ts'
import { Arrivals } from '#cluster/inbox/arrivals.ts'
import { runs } from '#test/support/effort.ts'

function delivery(number: number): Delivery {
  return {
    command: { kind: 'message', commandId: `${number}`, target: 'order/o-1', event: { type: 'A' } },
    bytes: 10,
    respond: () => {},
  }
}

/** Removes up to `max` deliveries that are ready. */
function take(arrivals: Arrivals, max: number): Delivery[] {
  const taken: Delivery[] = []
  for (let next = arrivals.shift(); next !== undefined; next = arrivals.shift()) {
    taken.push(next)
    if (taken.length === max) break
  }
  return taken
}

suite('Arrivals', () => {
  test('yields deliveries in order of arrival, however long each check takes', async () => {
    // undefined: the check is synchronous. A number: its rank in the order in which the asynchronous checks finish.
    const plan = fc.array(fc.oneof(fc.constant(undefined), fc.nat(100)), { minLength: 1, maxLength: 60 })
    await fc.assert(
      fc.property(plan, fc.integer({ min: 1, max: 7 }), async (waits, max) => {
        const arrivals = new Arrivals(() => {}, new HeapBudget(limits))
        const slow: { number: number; wait: number; decide: (verdict: undefined) => void }[] = []
        const taken: number[] = []
        const checked = new Set(waits.flatMap((wait, number) => (wait === undefined ? [number] : [])))
        const takeSome = () => {
          const some = take(arrivals, max).map(one => Number(one.command.commandId))
          for (const number of some) assert.ok(checked.has(number), `${number} is not checked yet`)
          taken.push(...some)
        }
        const buffered = () => taken.length + arrivals.count
        for (const [number, wait] of waits.entries()) {
          if (wait === undefined) arrivals.push(delivery(number), undefined)
          else {
            const verdict = new Promise<PerdureError | undefined>(decide =>
              slow.push({ number, wait, decide }),
            )
            arrivals.push(delivery(number), verdict)
          }
          if (number % 3 === 0) takeSome()
          assert.equal(buffered(), number + 1)
        }
        for (const { number, decide } of slow.sort((a, b) => a.wait - b.wait)) {
          checked.add(number)
          decide(undefined)
          await Promise.resolve()
          takeSome()
        }
        while (arrivals.ready > 0) takeSome()
        assert.deepEqual(taken, [...waits.keys()])
        assert.deepEqual([arrivals.count, arrivals.bytes], [0, 0])
      }),
      { numRuns: runs(500) },
    )
  })

  test('attaches the refusal of a check, or the error that the check threw', async () => {
    const arrivals = new Arrivals(() => {}, new HeapBudget(limits))
    const refusal = new InvalidEventError('order/o-1', 'a', 'b')
    arrivals.push(delivery(0), refusal)
    arrivals.push(delivery(1), Promise.resolve(refusal))
    arrivals.push(delivery(2), Promise.reject(new Error('schema broke')))
    await new Promise(setImmediate)
    const [first, second, third] = take(arrivals, 3)
    assert.equal(first?.refusal, refusal)
    assert.equal(second?.refusal, refusal)
    assert.match(third?.refusal?.message ?? '', /schema broke/)
  })

  test('drops deliveries that are pushed after end()', () => {
    const arrivals = new Arrivals(() => assert.fail('nothing comes any more'), new HeapBudget(limits))
    arrivals.end()
    arrivals.push(delivery(0), undefined)
    assert.deepEqual([take(arrivals, 5), arrivals.ready, arrivals.count], [[], 0, 0])
  })
})

suite('Arrivals with large commands', () => {
  const event = { type: 'READ', rows: Array.from({ length: 20_000 }, () => ({})) }
  const position = (sequence: number, index?: number) =>
    ({ inbox: 'commands', sequence, hash: '', index }) as const
  function large(sequence: number, index?: number): Delivery {
    const command = { kind: 'message', commandId: `${sequence}`, target: 'meter/m', event } as const
    return { command, bytes: 20_000, inboxPosition: position(sequence, index), respond() {} }
  }

  test('holds them encoded, and yields them whole', () => {
    const arrivals = new Arrivals(() => {}, new HeapBudget(limits))
    arrivals.push(large(1), undefined)
    assert.equal(arrivals.bytes, 20_000)
    assert.deepEqual(arrivals.shift()!.command, large(1).command)
  })

  test('keeps the very object that an asynchronous schema has checked', async () => {
    const arrivals = new Arrivals(() => {}, new HeapBudget(limits))
    const [delivery, verdict] = [large(1), Promise.resolve(undefined)]
    arrivals.push(delivery, verdict)
    await verdict
    assert.equal(arrivals.shift()!.command, delivery.command)
  })

  test("lets another shard's large commands wait for a commit or for the end, but no small ones", t => {
    const heap = new HeapBudget({ commandsHeapBytesMax: 1 })
    const onReady = t.mock.fn()
    const [one, other] = [new Arrivals(() => {}, heap), new Arrivals(onReady, heap)]
    for (const next of [large(1, 1), large(1)]) one.push(next, undefined)
    for (const next of [delivery(1), large(2)]) other.push(next, undefined)
    assert.deepEqual([take(one, 9).length, take(other, 9).length, other.ready], [1, 1, 0])
    one.committed(position(1, 1))
    assert.equal(onReady.mock.callCount(), 3)
    assert.equal(take(one, 9).length, 1)
    one.committed(position(1, 1))
    assert.equal(other.ready, 0)
    one.end()
    assert.equal(take(other, 9).length, 1)
  })
})
