/** Group commit across the shards of one member. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { limits } from '#actors/limits/limits.ts'
import { CommitScheduler } from '#runtime/core/engine/commit/pacing.ts'
import { Followers } from '#runtime/core/engine/dispatch/followers.ts'
import { MemoryInbox } from '#runtime/core/engine/inbox/command-sources.ts'
import { ShardHost } from '#runtime/core/engine/shard-host.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { shardFeatures } from '#runtime/features/built-in.ts'
import { defineMachine } from '#runtime/index.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })

/** A shard whose commits complete only when the test calls `land`. */
class Shard {
  readonly host: ShardHost
  /** The number of messages in each commit. */
  readonly carried: number[] = []
  readonly #inbox = new MemoryInbox(limits)
  #land: (() => void) | undefined
  #sent = 0

  constructor(clock: VirtualClock, commitScheduler: CommitScheduler) {
    const journal = new MemoryJournal()
    this.host = new ShardHost({
      features: shardFeatures,
      journal,
      log: {
        append: async commit => {
          this.carried.push(commit.entries.filter(entry => entry.command.kind === 'message').length)
          await new Promise<void>(resolve => {
            this.#land = resolve
          })
          await journal.append(commit)
        },
      },
      inbox: this.#inbox,
      bindings: new Bindings([counter]),
      clock,
      limits,
      logger: { warn: () => {}, error: () => {} },
      followers: new Followers(error => assert.fail(String(error))),
      onFailed: error => assert.fail(error),
      commitScheduler,
    })
    this.host.start()
  }

  send(count: number): void {
    for (let n = 0; n < count; n++)
      this.#inbox.offer({
        command: {
          kind: 'message',
          commandId: `${++this.#sent}`,
          target: 'counter/c',
          event: { type: 'ADD', n: 1 },
        },
        bytes: 1,
        respond: () => {},
      })
  }

  async land(): Promise<void> {
    this.#land?.()
    await turns()
  }
}

/** Runs the event loop until only commits in flight block progress. */
async function turns(): Promise<void> {
  for (let turn = 0; turn < 20; turn++) await new Promise(resolve => setImmediate(resolve))
}

/** Sends `count` commands in each of `times` turns of the event loop. */
async function sending(shard: Shard, count: number, times: number): Promise<void> {
  for (let turn = 0; turn < times; turn++) {
    shard.send(count)
    await new Promise(resolve => setImmediate(resolve))
  }
}

/** Two busy shards: the first commit of each has completed, and the second commit of `a` is in flight. */
async function busy() {
  const clock = new VirtualClock(0)
  const commitScheduler = new CommitScheduler(clock, limits)
  const [a, b] = [new Shard(clock, commitScheduler), new Shard(clock, commitScheduler)]
  for (const shard of [a, b]) shard.send(10)
  await turns()
  for (const shard of [a, b]) shard.send(5)
  await turns()
  await a.land()
  await b.land()
  assert.deepEqual([a.carried, b.carried], [[10, 5], [10]])
  return { clock, commitScheduler, a, b }
}

suite('commits of a member with busy shards', () => {
  test('wait for the previous group, and their commits grow meanwhile', async () => {
    const { a, b } = await busy()
    b.send(3)
    await turns()
    b.send(2)
    a.send(7)
    await turns()
    assert.deepEqual(b.carried, [10])
    await a.land()
    assert.deepEqual(
      [a.carried, b.carried],
      [
        [10, 5, 7],
        [10, 10],
      ],
    )
  })

  test('are sent in groups of at most departTogetherMax', async () => {
    const { clock, commitScheduler, a, b } = await busy()
    const bounds = limits.departTogetherMax
    const others = Array.from({ length: bounds }, () => new Shard(clock, commitScheduler))
    for (const one of others) one.send(10)
    await turns()
    await a.land()
    const left = [b, ...others].filter(one => one.carried.length === (one === b ? 2 : 1))
    assert.equal(left.length, bounds)
    for (const one of left) await one.land()
    assert.deepEqual(
      others.map(one => one.carried),
      others.map(() => [10]),
    )
  })

  test('are sent at once after a very small commit, unless a group is in flight', async () => {
    const { clock, commitScheduler, a, b } = await busy()
    const [c, d] = [new Shard(clock, commitScheduler), new Shard(clock, commitScheduler)]
    c.send(1)
    await turns()
    assert.deepEqual(c.carried, [])
    for (const shard of [a, b, c]) await shard.land()
    c.send(1)
    await turns()
    d.send(1)
    await turns()
    assert.deepEqual([c.carried, d.carried], [[1, 1], [1]])
  })

  test('wait for growing commits, but at most departGatherMsMax', async () => {
    const { clock, a, b } = await busy()
    void a.land()
    await sending(a, 20, 6)
    assert.deepEqual(b.carried, [10])
    clock.moveTo(limits.departGatherMsMax)
    await sending(a, 20, 3)
    assert.deepEqual(b.carried, [10, 5])
  })

  test('do not wait for commits that grow slowly', async () => {
    const { a, b } = await busy()
    void a.land()
    await sending(a, 1, 16)
    assert.deepEqual(b.carried, [10, 5])
  })

  test('stop waiting for a stuck commit after departWaitMsMax', async () => {
    const { clock, b } = await busy()
    clock.ring(limits.departWaitMsMax - 1)
    await turns()
    assert.deepEqual(b.carried, [10])
    clock.ring(limits.departWaitMsMax)
    await turns()
    assert.deepEqual(b.carried, [10, 5])
  })

  test('do not wait once their shard is stopping', async () => {
    const { b } = await busy()
    const stopped = b.host.stop(1_000)
    await turns()
    assert.deepEqual(b.carried, [10, 5])
    await b.land()
    await stopped
    assert.equal(b.host.read('counter/c')?.record.seq, 16)
  })

  test('do not wait for a shard that was killed', async () => {
    const { a, b } = await busy()
    a.host.kill()
    await a.land()
    assert.deepEqual(b.carried, [10, 5])
  })
})
