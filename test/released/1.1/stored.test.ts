import assert from 'node:assert/strict'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import { readJson } from '../archives.ts'
import { type Host, restoreBackup, testStored } from '../hosts.ts'
import {
  adviser,
  booking,
  bot,
  code,
  errand,
  ITEM,
  keyIn,
  LINES,
  LONG,
  optionsOf,
  peer,
  stock,
  upTo,
  watch,
  world,
} from './actors.ts'

const extras = { held: 2, halfway: 2, suspended: 2, crowded: 9 }
const prices = (count: number) => upTo(count).map(euros => 100 * euros)

testStored(
  '1.1',
  'deferred events and messages between shards arrive once, also after a restore',
  async host => {
    const seen = readJson(`${host.path}.seen.json`)
    const keys = await finish(host, seen)
    assert.deepEqual(
      await finish(await restoreBackup(host), seen),
      keys,
      'calls get the same keys after a restore',
    )
  },
)

/** Returns the idempotency keys of the calls. */
async function finish(host: Host, seen: Record<string, string>): Promise<Record<string, string>> {
  const calls: [name: string, key: string][] = []
  let answer = () => {}
  const answered = new Promise<void>(resolve => {
    answer = resolve
  })
  world.refusals = 0
  world.call = (name, key) => {
    calls.push([name, key])
    return answered
  }
  await using runtime = await createRuntime(optionsOf(code.edited, host))

  await receiveMessages(runtime, host)
  await applyDeferredEvents(runtime, answer)
  await continueEditedActors(runtime)
  await continueConversations(runtime)
  // The last ball may reach a peer that has stopped playing.
  for await (const { address, event } of runtime.deadLetters.list())
    assert.equal(event, 'BALL', `a dead letter for ${address}`)
  await runtime.stop()
  const open = ['held deposit', 'crowded deposit', 'proven job', 'inferred job', 'reset job', 'model']
  const keys = Object.fromEntries(calls)
  assert.deepEqual(
    Object.keys(keys).sort(),
    [
      ...open,
      ...Object.entries(extras).flatMap(([key, count]) =>
        prices(count).map(cents => `${key} extra ${cents}`),
      ),
    ].sort(),
  )
  for (const [name, key] of calls) assert.equal(key, seen[name] ?? keys[name], name)
  return keys
}

/** What was on its way between the shards arrives once, and in order. */
async function receiveMessages(runtime: Runtime, host: Host): Promise<void> {
  const peers = [0, 1].map(shard => runtime.actor(peer, keyIn(shard, 'peer')))
  const { ball } = (await peers[0]!.waitFor('playing')).context
  if (host.servers) await peers[0]!.waitFor(({ context }) => context.ball > ball + 2)
  for (const one of peers) {
    await one.send({ type: 'STOP' })
    if (host.clusterName === 'restored') await one.send({ type: 'BURST' })
  }
  for (const shard of [0, 1]) {
    assert.deepEqual(await runtime.actor(errand, keyIn(shard, 'errand')).output(), [
      'first',
      [[ITEM, 'asked'], 'second', 'sent tea'],
    ])
    await runtime.actor(watch, keyIn(shard, 'watch')).waitFor(({ status }) => status !== 'active')
  }
  for (const shard of [0, 1]) {
    const { lines, wrong } = (await peers[shard]!.getSnapshot())!.context
    const items = await runtime.actor(stock, keyIn(shard, 'stock')).select('items')
    assert.deepEqual({ lines, wrong, items }, { lines: LINES, wrong: 0, items: [ITEM, 'asked'] })
  }
}

/**
 * Deferred events are still held, and known by their ids. They are applied in their order, and their schema does
 * not run again.
 */
async function applyDeferredEvents(runtime: Runtime, answer: () => void): Promise<void> {
  const held = runtime.actor(booking, 'held')
  const again = await held.send({ type: 'extra.add', price: 1 }, { id: 'extra-1' })
  assert.deepEqual([again.duplicate, again.held], [true, true])
  await assert.rejects(held.send({ type: 'extra.add', price: 3 }, { id: 'extra-2' }), { code: 'IdConflict' })
  answer()
  for (const [key, count] of Object.entries(extras)) {
    const { context } = await runtime.actor(booking, key).waitFor(({ status }) => status !== 'active')
    assert.deepEqual([key, ...context.taken], [key, 'own.remind', 'CONFIRM', ...prices(count), 'CANCEL'])
    assert.ok((await runtime.actor(booking, key).send({ type: 'CONFIRM' }, { id: 'confirm' })).duplicate)
  }
  const past = []
  for await (const { seq } of runtime.actor(booking, 'halfway').history())
    past.push((await runtime.actor(booking, 'halfway').getSnapshot({ atSeq: seq }))!)
  assert.deepEqual(
    [...new Set(past.map(({ value }) => value))],
    ['charging', 'unconfirmed', 'confirmed', 'chargingExtra', 'closed'],
  )
}

/** A reset needs `acceptInferred` only if no digest proves the state. */
async function continueEditedActors(runtime: Runtime): Promise<void> {
  const label = (key: string) => runtime.actor(code.edited.label, key)
  const back = { toSeq: 2, reason: 'a test' }
  await label('proven').reset(back)
  await assert.rejects(label('inferred').reset(back), { code: 'Unavailable' })
  await label('inferred').fork('fork', { atSeq: 2, acceptInferred: true })
  await label('inferred').reset({ ...back, acceptInferred: true })
  for (const key of ['proven', 'inferred', 'fork', 'reset'])
    assert.equal((await label(key).getSnapshot())!.context.text, key === 'proven' ? 'first' : LONG)
  for (const key of ['proven', 'inferred', 'reset']) await runtime.actor(code.edited.job, key).output()
}

/** The provider gets its own id of the tool call, and nothing that it has refused before. */
async function continueConversations(runtime: Runtime): Promise<void> {
  const advised = await runtime.actor(adviser, 'a').ask({ type: 'SAY', text: 'bye' }, { until: 'idle' })
  assert.deepEqual(advised.snapshot.context.answer, {
    text: 'hello,sorry,find,call-1,thanks,bye',
    isFinal: true,
    finishReason: 'stop',
    tokens: 30,
  })
  const chat = await runtime.actor(bot, 'b').ask({ type: 'MESSAGE', message: 'bye' }, { until: 'idle' })
  assert.match(JSON.stringify(chat.snapshot.context.messages.at(-1)), /"hello,sorry,bye"/)
  assert.equal(world.refusals, 0)
}
