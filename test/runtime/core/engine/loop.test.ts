/**
 * The loop while a commit is being written, and while a slow slice pauses for the host's own callbacks. Here each step
 * advances the steady clock by a set time.
 */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { assign, createMachine, sendTo } from 'xstate'
import { SetupError } from '#actors/errors/errors.ts'
import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import { CommitScheduler } from '#runtime/core/engine/commit/pacing.ts'
import { Followers } from '#runtime/core/engine/dispatch/followers.ts'
import { MemoryInbox } from '#runtime/core/engine/inbox/command-sources.ts'
import { ShardHost } from '#runtime/core/engine/shard-host.ts'
import { snapshotOf } from '#runtime/core/engine/step/actor-instance.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { shardFeatures } from '#runtime/features/built-in.ts'
import { defineMachine, ref } from '#runtime/index.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'
import { gate } from '#test/support/engine-fixture.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'

/** It changes its context in place, which a discarded step must not leave behind. */
const tally = defineMachine({
  version: '1',
  create: () => undefined,
  machine: createMachine({
    id: 'tally',
    context: () => ({ marks: [] as number[] }),
    on: {
      ADD: {
        actions: assign(({ context }) => {
          context.marks.push(1)
          return context
        }),
      },
    },
  }),
})

function shard(t: TestContext, stepMs: number, isMember = false) {
  const state = { steps: 0, beforeAppend: async (): Promise<void> => {} }
  const count = assign(() => {
    state.steps++
    return {}
  }) as never
  const stock = defineMachine({
    version: '1',
    create: () => undefined,
    machine: createMachine({ id: 'stock', on: { TAKE: { actions: count } } }),
  })
  const cart = defineMachine({
    version: '1',
    create: () => undefined,
    machine: createMachine({
      id: 'cart',
      on: { ADD: { actions: [count, sendTo(() => ref('stock', 's'), { type: 'TAKE' })] } },
    }),
  })
  const clock = Object.assign(new VirtualClock(0), {
    elapsed: () => state.steps * stepMs,
  })
  const [journal, inbox] = [new MemoryJournal(), new MemoryInbox(limits)]
  const commits: string[][] = []
  const host = new ShardHost({
    features: shardFeatures,
    journal,
    log: {
      append: async commit => {
        await state.beforeAppend()
        commits.push(commit.entries.map(({ address, seq }) => `${address} ${seq}`))
        await journal.append(commit)
      },
    },
    inbox,
    bindings: new Bindings([cart, stock, tally]),
    clock,
    limits,
    logger: { warn() {}, error() {} },
    followers: new Followers(error => assert.fail(String(error))),
    wasKilled: false,
    ...(isMember && { commitScheduler: new CommitScheduler(clock, limits) }),
  })
  t.after(() => host.kill())
  let sent = 0
  const sendOne = (target?: string) =>
    new Promise<boolean>(resolve => {
      const command: Command = {
        kind: 'message',
        commandId: `${++sent}`,
        target: target ?? `cart/${sent}`,
        event: { type: 'ADD' },
      }
      inbox.offer({ command, bytes: 1, respond: ({ ok }) => resolve(ok) })
    })
  /** Resolves with the number of events that were applied. */
  const send = async (length: number) =>
    (await Promise.all(Array.from({ length }, () => sendOne()))).filter(Boolean).length
  return { host, clock, state, commits, send, sendOne }
}

test('other callbacks run after every few steps of a slow burst', async t => {
  const { host, state, send } = shard(t, 0.125)
  const applied = send(200)
  let most = 0
  for (let before = 0; !host.isIdle; before = state.steps) {
    await nextTurn()
    most = Math.max(most, state.steps - before)
  }
  assert.deepEqual([most, await applied], [8, 200])
})

test('pauses change no commit, also if commands arrive during them', async t => {
  const commitsAt = async (stepMs: number) => {
    const { commits, send } = shard(t, stepMs)
    await Promise.all([send(40), nextTurn().then(() => send(20))])
    return commits
  }
  const slow = await commitsAt(1)
  assert.equal(slow.length, 2)
  assert.deepEqual(slow, await commitsAt(0))
})

test('a paused slice of a member is committed whole with its group', async t => {
  const { commits, send } = shard(t, 1, true)
  assert.deepEqual([await send(40), await send(40), commits.length], [40, 40, 2])
})

test('a full disk during a pause refuses the stepped commands, and the others are applied later', async t => {
  const { clock, state, commits, send } = shard(t, 1)
  const full = gate()
  state.beforeAppend = () => full.opened.then(() => Promise.reject(new SetupError('JournalFull', 'no room')))
  const first = send(1)
  await nextTurn()
  const burst = send(20)
  await nextTurn()
  full.open()
  assert.equal(await first, 0)
  state.beforeAppend = async () => {}
  while (clock.ring(limits.journalFullRetryMs));
  assert.equal(await burst, 18)
  assert.equal(commits.flat().at(-1), 'stock/s 19')
})

test('a stop during a pause commits the whole burst, and a kill refuses it', async t => {
  const [stopped, killed] = [shard(t, 1), shard(t, 1)]
  const applied = Promise.all([stopped.send(20), killed.send(20)])
  await nextTurn()
  killed.host.kill()
  await stopped.host.stop(1_000)
  assert.deepEqual([await applied, killed.commits], [[20, 0], []])
})

test('while a commit is being written, no other is, and nobody sees its steps', async t => {
  const { host, state, commits, send } = shard(t, 0)
  const disk = gate()
  let appends = 0
  state.beforeAppend = () => {
    appends++
    return disk.opened
  }
  let replies = 0
  const sends: Promise<unknown>[] = []
  for (const steps of [2, 4, 6]) {
    sends.push(send(1).then(() => replies++))
    while (state.steps < steps) await nextTurn()
  }
  assert.deepEqual(
    { appends, replies, isVisible: host.read('stock/s') !== undefined },
    { appends: 1, replies: 0, isVisible: false },
  )
  disk.open()
  await Promise.all(sends)
  assert.deepEqual([commits.length, host.read('stock/s')?.record.seq], [2, 4])
})

test('a full disk discards the commit and the one behind it, with what their steps have changed in place', async t => {
  const { host, clock, state, sendOne } = shard(t, 0)
  const tallies = ['tally/a', 'tally/b']
  await Promise.all(tallies.map(sendOne))
  const full = gate()
  state.beforeAppend = () => full.opened.then(() => Promise.reject(new SetupError('JournalFull', 'no room')))
  const replies: boolean[] = []
  for (const address of tallies) {
    void sendOne(address).then(isApplied => replies.push(isApplied))
    await nextTurn()
  }
  full.open()
  await nextTurn()
  assert.deepEqual(replies, [false, false])
  state.beforeAppend = async () => {}
  while (clock.ring(limits.journalFullRetryMs));
  await Promise.all(tallies.map(sendOne))
  for (const address of tallies) assert.deepEqual(snapshotOf(host.read(address)!).context, { marks: [1, 1] })
})

test('a turn does not run in the async context of the sender that has woken the loop', async t => {
  const { state, send } = shard(t, 0)
  const request = new AsyncLocalStorage<string>()
  const seen: unknown[] = []
  state.beforeAppend = async () => void seen.push(request.getStore())
  await request.run('of ann', () => send(1))
  assert.deepEqual(seen, [undefined])
})
