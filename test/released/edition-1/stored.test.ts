/** Actors that 1.7 has stored by edition 1 continue under today's functions, and their entries still replay. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { chatMessages } from '#machines/agent/index.ts'
import { createRuntime } from '#runtime/index.ts'
import { untilEqual } from '#test/support/until.ts'
import { clockFrom, readJson, unpack } from '../archives.ts'
import * as program from './actors.ts'

const { world, listDeadLetters } = program

interface Seen {
  readonly killedAt: string
  readonly keys: Record<string, string>
  readonly random: number
}

/** The clock begins at the kill, since each call of edition 1 has a deadline of 7 days. */
async function openArchive(t: TestContext) {
  const path = join(unpack(t, 'edition-1/stored.tar.gz'), 'journal')
  const seen = readJson<Seen>(`${path}.seen.json`)
  world.keys = {}
  const runtime = await createRuntime({
    actors: program.actors,
    path,
    logger: { warn() {}, error() {} },
    ...clockFrom(seen.killedAt),
  })
  return { runtime, seen }
}

test('calls that were running are repeated under their keys, and finished calls are not', async t => {
  const { runtime, seen } = await openArchive(t)
  await using _ = runtime
  assert.equal(await runtime.actor(program.inCall, 'a').output(), 'paid')
  assert.equal(await runtime.actor(program.parent, 'a').output(), 'paid')
  await assert.rejects(runtime.actor(program.compensating, 'a').output(), /the card was declined/)
  await runtime.actor(program.inPromise, 'a').output()
  const chat = runtime.actor(program.support, 'a')
  await chat.waitFor('idle')
  assert.match(JSON.stringify(await chatMessages(chat)), /Letter 1.*Letter 8.*refunded.*Done/)

  const repeated = ['inCall/a second', 'parent/a/inCall second', 'compensating/a refund', 'support refund']
  const further = ['inCall/a third', 'parent/a/inCall third', 'compensating/a release', 'inPromise/a first']
  assert.deepEqual(Object.keys(world.keys).sort(), [...repeated, ...further].sort())
  for (const call of repeated) assert.equal(world.keys[call], seen.keys[call], call)
  const allKeys = Object.values({ ...seen.keys, ...world.keys })
  assert.equal(new Set(allKeys).size, allKeys.length)
})

test('waiting actors keep what their code has seen by edition 1', async t => {
  const { runtime, seen } = await openArchive(t)
  await using _ = runtime
  async function outputAfterGo(definition: object): Promise<unknown> {
    const actor = runtime.actor(definition as typeof program.waiting, 'a')
    await actor.send({ type: 'GO' })
    return await actor.output()
  }
  assert.deepEqual(await outputAfterGo(program.waiting), { drawn: 7, random: seen.random })
  assert.deepEqual(await outputAfterGo(program.caught), ['TypeError', false])
  assert.deepEqual(await outputAfterGo(program.keptError), { code: '402', isError: false })
  assert.deepEqual(await outputAfterGo(program.watching), ['packed', 'sent'])
})

test('a failed run, a failed timer and a failed event can be retried', async t => {
  const { runtime } = await openArchive(t)
  await using _ = runtime
  const failed = runtime.actor(program.failed, 'a')
  assert.equal((await failed.getSnapshot())?.status, 'error')
  await failed.retry()
  assert.equal(await failed.output(), 'fixed')
  assert.equal(world.keys['failed/a once'], undefined)

  const timer = (await listDeadLetters(runtime)).find(({ address }) => address === 'failedTimer/a')
  await runtime.deadLetters.retry(timer!.id)
  assert.equal((await runtime.actor(program.failedTimer, 'a').getSnapshot())?.status, 'done')

  const sum = runtime.actor(program.sum, 'a')
  await sum.send({ type: 'ADD', item: { cents: 5 } }, { id: 'good' })
  await assert.rejects(sum.send({ type: 'ADD' }, { id: 'bad' }), { code: 'StepFailed' })
  assert.equal((await sum.getSnapshot())?.context.total, 5)
})

test('the schedule starts its waiting tick, and the group delivers the event that it had given up', async t => {
  const { runtime } = await openArchive(t)
  await using _ = runtime
  await runtime.actor(program.report, 'yearly-2025-01-01T00:00:00Z').send({ type: 'GO' })
  const next = runtime.actor(program.report, 'yearly-2026-01-01T00:00:00Z')
  await untilEqual(async () => (await next.getSnapshot())?.status, 'active')

  const delivered: string[] = []
  const group = await runtime.consumerGroup('mailer', program.ticket)
  const consumer = group.consume(({ key }) => void delivered.push(key))
  const letter = (await listDeadLetters(runtime)).find(({ address }) => address === 'perdure:group/mailer')
  await runtime.deadLetters.retry(letter!.id)
  await untilEqual(() => delivered, ['a'])
  await consumer.stop()
})

test('every past state can be read', async t => {
  const { runtime } = await openArchive(t)
  await using _ = runtime
  const unscheduled = program.actors.filter(definition => definition !== program.report)
  for (const definition of unscheduled) {
    const actor = runtime.actor(definition as typeof program.waiting, 'a')
    for await (const { seq } of actor.history())
      assert.equal((await actor.getSnapshot({ atSeq: seq }))?.seq, seq, actor.id)
  }
})
