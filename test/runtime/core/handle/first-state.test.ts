/** Simulates a remote runtime: reads are slow, while its actors keep changing. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import type { Address } from '#actors/model/address.ts'
import { BaseClient } from '#runtime/api/client/base-client.ts'
import type { ActorService } from '#runtime/core/handle/service.ts'
import { defineMachine } from '#runtime/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { engineFixture, gate } from '#test/support/engine-fixture.ts'

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })

/** The runtime's service with reads delayed by `held`. Notifications are not delayed. */
function farFrom(rt: VirtualTimeRuntime, held: () => Promise<void>): ActorService {
  const { service } = rt.engine
  return {
    clock: service.clock,
    limits: service.limits,
    bindings: service.bindings,
    api: service.api,
    blobs: service.blobs,
    sendOrder: service.sendOrder,
    mintId: () => service.mintId(),
    remembers: (address, id) => service.remembers(address, id),
    submit: command => service.submit(command),
    watch(address, listener) {
      const { now, stop } = service.watch(address, listener)
      const current = now()
      return { now: () => current.then(state => held().then(() => state)), stop }
    },
    followEvents: (address, listener) => service.followEvents(address, listener),
    onEnd: listener => service.onEnd(listener),
    entries: (address, after) => service.entries(address, after),
    addresses: (filter, after, limit) => service.addresses(filter, after, limit),
    sharesLimits: true,
    async getState(address: Address, atSeq?: number) {
      const seen = await service.getState(address, atSeq)
      await held()
      return seen
    },
    async *states(address: Address, after: number) {
      for await (const seen of service.states(address, after)) {
        await held()
        yield seen
      }
      await held()
    },
  }
}

suite('waiting for a state of a remote actor', () => {
  test('an ask returns the first match after its command, even if later states come first', async () => {
    await using rt = await engineFixture([counter])
    const near = rt.actor(counter, 'c')
    await near.send({ type: 'ADD', n: 1 })
    // The command is applied beforehand, so the repeated ask must read the later states from the history.
    await near.ask({ type: 'ADD', n: 1 }, { id: 'asked' })
    for (let n = 0; n < 3; n++) await near.send({ type: 'ADD', n: 1 })
    const read = gate()
    const far = new BaseClient(farFrom(rt, () => read.opened)).actor(counter, 'c')
    let judged = 0
    const asked = far.ask(
      { type: 'ADD', n: 1 },
      {
        id: 'asked',
        until: snapshot => {
          judged++
          return snapshot.context.n >= 4
        },
      },
    )
    while (judged < 1) await new Promise(setImmediate)
    for (let n = 0; n < 3; n++) await near.send({ type: 'ADD', n: 1 })
    read.open()
    const { snapshot, duplicate } = await asked
    assert.deepEqual([snapshot.context.n, snapshot.seq, duplicate], [4, 5, true])
  })

  test('states that arrive while the history is read are tested if the history has no match', async () => {
    await using rt = await engineFixture([counter])
    const near = rt.actor(counter, 'c')
    await near.ask({ type: 'ADD', n: 1 }, { id: 'asked' })
    await near.send({ type: 'ADD', n: 1 })
    const read = gate()
    const far = new BaseClient(farFrom(rt, () => read.opened)).actor(counter, 'c')
    let judged = 0
    const until = (snapshot: { context: { n: number } }) => {
      judged++
      return snapshot.context.n === 4
    }
    const asked = far.ask({ type: 'ADD', n: 1 }, { id: 'asked', until })
    while (judged < 1) await new Promise(setImmediate)
    for (let n = 0; n < 5; n++) await near.send({ type: 'ADD', n: 1 })
    read.open()
    assert.equal((await asked).snapshot.context.n, 4)
  })

  test('a wait tests the state at its call before states that arrive during the fetch', async () => {
    await using rt = await engineFixture([counter])
    const near = rt.actor(counter, 'c')
    await near.send({ type: 'ADD', n: 1 })
    const read = gate()
    const far = new BaseClient(farFrom(rt, () => read.opened)).actor(counter, 'c')
    const waiting = far.waitFor(snapshot => snapshot.context.n >= 1)
    await near.send({ type: 'ADD', n: 1 })
    read.open()
    assert.equal((await waiting).context.n, 1)
  })

  test('changes() skips no state while history reads and commits interleave', async () => {
    await using rt = await engineFixture([counter], { readAheadEntriesMax: 2 })
    const near = rt.actor(counter, 'c')
    for (let n = 0; n < 5; n++) await near.send({ type: 'ADD', n: 1 })
    const tick = () => new Promise<void>(resolve => setImmediate(resolve))
    const far = new BaseClient(farFrom(rt, tick)).actor(counter, 'c')
    const adding = (async () => {
      for (let n = 0; n < 40; n++) {
        await near.send({ type: 'ADD', n: 1 })
        if (n % 7 === 0) for (let idle = 0; idle < 5; idle++) await tick()
      }
    })()
    const seqs: number[] = []
    for await (const { seq } of far.changes({ afterSeq: 2 })) {
      seqs.push(seq)
      if (seq % 5 === 0) await tick()
      if (seq === 46) break
    }
    await adding
    assert.deepEqual(
      seqs,
      Array.from({ length: 44 }, (_, n) => n + 3),
    )
  })

  test('a wait rejects with the error of a failed read, and when the runtime stops', async () => {
    await using rt = await engineFixture([counter])
    const far = new BaseClient(farFrom(rt, () => Promise.reject(new RangeError('nobody there')))).actor(
      counter,
      'c',
    )
    await rt.actor(counter, 'c').send({ type: 'ADD', n: 1 })
    await assert.rejects(
      far.waitFor(() => false),
      RangeError,
    )
    await assert.rejects(far.ask({ type: 'ADD', n: 1 }, { until: () => false }), RangeError)
    const waiting = rt.actor(counter, 'c').waitFor(() => false)
    const ended = assert.rejects(waiting, { code: 'Unavailable' })
    await rt.stop()
    await ended
  })
})
