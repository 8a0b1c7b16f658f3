/** Poison detection in several shards of one process. */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type Limits, limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import { Followers } from '#runtime/core/engine/dispatch/followers.ts'
import { MemoryInbox } from '#runtime/core/engine/inbox/command-sources.ts'
import { PoisonLock } from '#runtime/core/engine/recovery/poison-lock.ts'
import { ShardHost } from '#runtime/core/engine/shard-host.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { shardFeatures } from '#runtime/features/built-in.ts'
import { defineMachine } from '#runtime/index.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })

/** A journal with two pending commands from an earlier process, each marked with `attempts`. */
async function left(attempts: number | undefined): Promise<MemoryJournal> {
  const journal = new MemoryJournal()
  const pending = [1, 2].map((n): Command => {
    const mark = attempts === undefined ? {} : { attempts }
    return { kind: 'message', commandId: `${n}`, target: 'counter/c', event: { type: 'ADD', n: 1 }, ...mark }
  })
  const nothing = { entries: [], records: [], published: [], letters: [], resolvedLetters: [] }
  await journal.append({ first: 1, at: 0, pending, ...nothing })
  return journal
}

/** Runs two shards in one process and returns the order of their commits, such as `aabb`. */
async function together(marks: readonly (number | undefined)[], bounds: Limits = limits): Promise<string> {
  const poisonLock = new PoisonLock()
  let commits = ''
  const hosts: ShardHost[] = []
  for (const [at, mark] of marks.entries()) {
    const journal = await left(mark)
    const host = new ShardHost({
      features: shardFeatures,
      journal,
      log: {
        append: async commit => {
          commits += 'ab'[at]
          await new Promise(resolve => setImmediate(resolve))
          await journal.append(commit)
        },
      },
      inbox: new MemoryInbox(bounds),
      bindings: new Bindings([counter]),
      clock: new SystemClock(),
      limits: bounds,
      logger: { warn: () => {}, error: () => {} },
      followers: new Followers(error => assert.fail(String(error))),
      onFailed: error => assert.fail(error),
      wasKilled: true,
      poisonLock,
    })
    hosts.push(host)
  }
  for (const host of hosts) host.start()
  await Promise.all(hosts.map(host => host.whenIdle()))
  for (const host of hosts) {
    assert.equal(host.isIdle, true)
    assert.equal(host.read('counter/c')?.record.seq, 3)
    host.kill()
  }
  return commits
}

suite('shards that run poison detection in one process', () => {
  test('take turns once any of them has suspects', async () => {
    for (const marks of [
      [1, 1],
      [undefined, 1],
    ])
      assert.match(await together(marks), /^(a+b+|b+a+)$/, JSON.stringify(marks))
  })

  test('run concurrently while none has suspects', async () => {
    assert.match(await together([undefined, undefined]), /ab+a|ba+b/)
  })

  test('wake the waiting shards when they finish', () => {
    const poisonLock = new PoisonLock()
    const [one, other] = [{}, {}]
    let woken = 0
    const wake = () => woken++
    for (const who of [one, other]) poisonLock.suspect(who)
    assert.equal(poisonLock.mayProceed(one, wake), true)
    poisonLock.take(one)
    assert.deepEqual(
      [poisonLock.mayProceed(one, wake), poisonLock.mayProceed(other, wake), woken],
      [true, false, 0],
    )
    poisonLock.over(one)
    assert.deepEqual([poisonLock.mayProceed(other, wake), woken], [true, 1])
  })
})
