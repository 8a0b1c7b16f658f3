/** A start of version 2 is held by an owner with version 1. The only member with version 2 dies, and the shard moves to one that never saw it. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { createMachine } from 'xstate'
import { limits } from '#actors/limits/limits.ts'
import type { Command } from '#actors/model/command.ts'
import type { CommandOutcome } from '#actors/ports/inbox.ts'
import { Followers } from '#runtime/core/engine/dispatch/followers.ts'
import { MemoryInbox } from '#runtime/core/engine/inbox/command-sources.ts'
import { ShardHost } from '#runtime/core/engine/shard-host.ts'
import { Bindings } from '#runtime/core/engine/step/bindings.ts'
import { shardFeatures } from '#runtime/features/built-in.ts'
import { type AnyDefinition, defineMachine } from '#runtime/index.ts'
import { VirtualClock } from '#runtime/tools/testing/virtual-clock.ts'
import { MemoryJournal } from '#test/support/memory-journal.ts'
import { until } from '#test/support/until.ts'

const machine = createMachine({ id: 'parcel' })
const first = defineMachine({ machine, version: '1' })
const second = defineMachine({ machine, version: '2', previous: [first] })
const third = defineMachine({ machine, version: '3', previous: [first] })

async function heldStart(t: TestContext) {
  const journal = new MemoryJournal()
  const clock = new VirtualClock(0)
  const inbox = new MemoryInbox(limits)
  let host: ShardHost | undefined
  t.after(() => host?.kill())
  const takeOver = (definition: AnyDefinition, hasSeenSecond: boolean) => {
    host?.kill()
    host = new ShardHost({
      features: shardFeatures,
      journal,
      log: journal,
      inbox,
      bindings: new Bindings([definition]),
      clock,
      limits,
      logger: { warn() {}, error() {} },
      followers: new Followers(error => assert.fail(String(error))),
      wasKilled: false,
      deploy: {
        isUnderWay: hasSeenSecond,
        isAnnounced: () => hasSeenSecond,
        isNewer: () => hasSeenSecond,
        isMixed: () => hasSeenSecond,
        startVersionOf: () => undefined,
        validate: () => undefined,
      },
    })
    return host
  }
  const start = (key: string): Command => ({
    kind: 'start',
    commandId: key,
    target: `parcel/${key}`,
    input: {},
  })
  takeOver(first, true).submit({ callerVersion: '2', ...start('held') })
  await until(() => journal.waitingCommands(undefined, 1)[0])

  const versionUnder = async (definition: AnyDefinition) => {
    takeOver(definition, false)
    // Released commands are stepped before any of the inbox.
    await new Promise(respond => inbox.offer({ command: start('other'), bytes: 1, respond }))
    return journal.read('parcel/held')?.record.version
  }
  /** Starts an actor on that definition, and then again for a sender with version 2. Returns the second reply. */
  const startTwice = async (definition: AnyDefinition, owner = definition) => {
    const offer = (command: Command) =>
      new Promise<CommandOutcome>(respond => inbox.offer({ command, bytes: 1, isOfOutbox: true, respond }))
    takeOver(definition, true)
    await offer(start('ended'))
    takeOver(owner, true)
    return offer({ ...start('ended'), commandId: 'again', callerVersion: '2' })
  }
  /** Repeats the held start with `until`. Returns its reply, if that has come before the reply to a later command. */
  const repeatStart = async (awaited: string) => {
    let reply: CommandOutcome | undefined
    const respond = (outcome: CommandOutcome) => {
      reply = outcome
    }
    inbox.offer({ command: start('held'), until: awaited, bytes: 1, isOfOutbox: true, respond })
    await new Promise(respond => inbox.offer({ command: start('later'), bytes: 1, respond }))
    return reply
  }
  return { clock, versionUnder, startTwice, repeatStart }
}

test('a held start goes on waiting under another old owner, until its version comes', async t => {
  const { versionUnder } = await heldStart(t)
  assert.equal(await versionUnder(first), undefined)
  assert.equal(await versionUnder(second), '2')
})

test('a held start uses the old version once it has waited for deployWaitMsMax', async t => {
  const { clock, versionUnder } = await heldStart(t)
  clock.moveTo(limits.deployWaitMsMax - 1)
  assert.equal(await versionUnder(first), undefined)
  clock.moveTo(limits.deployWaitMsMax)
  assert.equal(await versionUnder(first), '1')
})

test('a held start does not wait for a version that a later deploy has replaced', async t => {
  const { versionUnder } = await heldStart(t)
  assert.equal(await versionUnder(third), '3')
})

for (const awaited of ['delivered', '[]'])
  test(`the repeat of a released start gets its reply at once (until: ${awaited})`, async t => {
    const { versionUnder, repeatStart } = await heldStart(t)
    assert.equal(await versionUnder(second), '2')
    const reply = await repeatStart(awaited)
    assert.equal(reply?.ok && 'applied' in reply && reply.applied.duplicate, true)
  })

const ending = createMachine({ id: 'parcel', initial: 'delivered', states: { delivered: { type: 'final' } } })

for (const reopen of ['ended', undefined] as const)
  test(`the start of an ended actor waits for a newer version only if it would reopen (reopen: ${reopen})`, async t => {
    const { startTwice } = await heldStart(t)
    const reply = await startTwice(
      defineMachine({ machine: ending, version: '1', ...(reopen && { reopen }) }),
    )
    assert.equal(reply.ok ? 'answered' : reply.error.name, reopen ? 'CommandHeldError' : 'answered')
  })

test('an owner that lacks the type of an ended actor refuses its start, and does not hold it', async t => {
  const { startTwice } = await heldStart(t)
  const parcel = defineMachine({ machine: ending, version: '1' })
  const reply = await startTwice(parcel, defineMachine({ machine: ending, type: 'letter', version: '1' }))
  assert.equal(reply.ok || reply.error.name, 'UnknownTypeError')
})
