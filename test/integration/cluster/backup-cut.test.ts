/**
 * What a backup saves beside the journals: exactly the commands that were stored before its cut and not yet read, and
 * the events that were published before it.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '#actors/codec/codec.ts'
import { limits } from '#actors/limits/limits.ts'
import type { InboxPosition } from '#actors/model/commit.ts'
import { ClusterCut } from '#cluster/backup/cut.ts'
import { SystemClock } from '#runtime/core/util/system-clock.ts'
import { eventsFor, type InboxFixture, inboxFixture } from '#test/support/nats/inbox-fixture.ts'
import { untilEqual } from '#test/support/until.ts'

function makeCut({ connection, layout }: InboxFixture): Promise<ClusterCut> {
  return ClusterCut.make({ connection, layout, clock: new SystemClock(), limits })
}

/** Stores one message from shard 2 to shard 0, with commands whose ids count up from `firstId`. */
async function sendFromOtherShard(
  { js, layout }: InboxFixture,
  count: number,
  firstId: number,
): Promise<void> {
  const commands = eventsFor(0, count, firstId).map(command => ({ ...command, sender: 'customer/c-1' }))
  await js.publish(layout.names.sent(1, 2, 0), encode(commands))
}

async function unreadIds(
  cut: ClusterCut,
  inbox: 'commands' | 'sends',
  read?: InboxPosition,
): Promise<string[]> {
  const ids: string[] = []
  for await (const { command } of cut.unread(0, inbox, read ? [read] : [])) ids.push(command.commandId)
  return ids
}

test('of a message that its shard has read in part, a backup saves only the unread commands', async t => {
  const fixture = await inboxFixture(t)
  const inbox = fixture.read({ kind: 'sends' })
  await inbox.start()
  await sendFromOtherShard(fixture, 3, 0)
  await sendFromOtherShard(fixture, 2, 3)
  const [, second, third] = await inbox.until(5)
  const cut = await makeCut(fixture)
  assert.deepEqual(await unreadIds(cut, 'sends', second!.inboxPosition), ['2', '3', '4'])
  assert.deepEqual(await unreadIds(cut, 'sends', third!.inboxPosition), ['3', '4'])
})

test('a backup saves no command that was stored after its cut', async t => {
  const fixture = await inboxFixture(t)
  const [early, late] = eventsFor(0, 2)
  await fixture.send(early!)
  await sendFromOtherShard(fixture, 1, 10)
  const cut = await makeCut(fixture)
  await fixture.send(late!)
  await sendFromOtherShard(fixture, 1, 11)
  assert.deepEqual(await unreadIds(cut, 'commands'), ['0'])
  assert.deepEqual(await unreadIds(cut, 'sends'), ['10'])
})

test('a backup fails if commands that it must save were purged', async t => {
  const fixture = await inboxFixture(t)
  const inbox = fixture.read()
  await inbox.start()
  for (const command of eventsFor(0, 3)) await fixture.send(command)
  const [first] = await inbox.until(3)
  const cut = await makeCut(fixture)
  await fixture.jsm.streams.purge(fixture.layout.names.commandsStream, { seq: 3 })
  await assert.rejects(unreadIds(cut, 'commands', first!.inboxPosition), { kind: 'purged' })
})

test('a backup saves an event once although the servers have copied it twice, and none from after its cut', async t => {
  const fixture = await inboxFixture(t)
  const { js, jsm } = fixture
  const { names } = fixture.layout
  const inLog = (key: string) => names.published(1, 0, `order/${key}`, 'PAID')
  const publish = (key: string) => js.publish(inLog(key), JSON.stringify({ key }))
  const eventLog = () => jsm.streams.info(names.eventsStream)
  for (const key of ['a', 'b']) await publish(key)
  await untilEqual(async () => (await eventLog()).state.messages, 2)
  // A second source makes the server copy these two events again.
  const again = ['a', 'b'].map(key => ({ src: inLog(key), dest: names.event(`order/${key}`, 'PAID') }))
  const { sources = [] } = (await eventLog()).config
  await jsm.streams.update(names.eventsStream, {
    sources: [...sources, { name: names.journalStream, subject_transforms: again }],
  })
  await untilEqual(async () => (await eventLog()).state.messages, 4)
  await publish('c')
  const cut = await makeCut(fixture)
  await publish('late')

  const saved: unknown[] = []
  for await (const item of cut.events([])) if ('event' in item) saved.push(item.event)
  assert.deepEqual(saved, [{ key: 'a' }, { key: 'b' }, { key: 'c' }])
})
