/**
 * Schedules, batches and consumer groups run Perdure's own code, which no deploy of a user can fix or configure. So the
 * rules that suspend a user's actor, or that refuse and report what it ignores, do not apply to them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import type { Command } from '#actors/model/command.ts'
import { SUSPENDING_CRASHES } from '#runtime/core/engine/step/calls/crash-counts.ts'
import { ShardService } from '#runtime/core/shard/shard-service.ts'
import { defineMachine, defineWorkflow } from '#runtime/index.ts'
import { type TestRuntimeOptions, VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { all } from '#test/support/bank.ts'
import { assertReplays, entriesAt } from '#test/support/engine-fixture.ts'
import { person } from '#test/support/note-taker.ts'
import { until, untilEqual } from '#test/support/until.ts'

const HOUR_MS = 3_600_000
const CRASHES = SUSPENDING_CRASHES + 1
const SCHEDULE = 'perdure:schedule/hourly'
const job = defineWorkflow({ type: 'job', version: '1', *run(_, _input: { at: number }) {} })
const idle = defineMachine({ version: '1', machine: createMachine({ id: 'idle' }) })
const hourly = { cron: '0 * * * *', start: job, missed: 'last' as const, input: {} }

function open(options: Partial<TestRuntimeOptions> = {}) {
  const warnings: string[] = []
  const logger = { warn: (_: object, message: string) => void warnings.push(message), error() {} }
  const runtime = new VirtualTimeRuntime({ actors: [job, idle, person], logger, ...options })
  return Object.assign(runtime, { warnings })
}

for (const [size, text] of [
  ['small', 'hello'],
  ['large', 'x'.repeat(20_000)],
] as const)
  test(`a ${size} event that a consumer gives up becomes a dead letter, which can be retried`, async () => {
    await using runtime = open()
    const group = await runtime.consumerGroup('mail', person)
    const texts: string[] = []
    let isDown = true
    const mail = ({ event }: { event: { text: string } }) => {
      if (isDown) throw new Error('mail is down')
      texts.push(event.text)
    }
    group.consume(mail, { retry: { attempts: 1 } })
    await runtime.actor(person, 'ann').send({ type: 'NOTE', text })
    await untilEqual(async () => (await group.status()).deadLettered, 1)
    const letters = await all(runtime.deadLetters.list())
    assert.equal(letters.length, 1)
    assert.match(letters[0]!.error.message, /mail is down/)
    // The replay of a failed entry with an edition would forget the id of its command.
    const failed = entriesAt(runtime, 'perdure:group/mail').find(({ outcome }) => outcome === 'failed')
    assert.equal(failed!.edition, undefined)

    isDown = false
    await runtime.deadLetters.retry(letters[0]!.id)
    await untilEqual(async () => (await group.status()).handled, 1)
    assert.deepEqual(texts, [text])
    assertReplays(runtime)
  })

test('a consumer of a terminated group learns that the group is gone', async () => {
  await using runtime = open()
  const group = await runtime.consumerGroup('mail', person)
  await runtime.engine.service.api.terminate({ address: 'perdure:group/mail', reason: 'unused' })
  assert.equal(Object(await group.consume(() => {}).closed).code, 'NotFound')
  await group.remove()
})

test('a program that sets its schedule at each start still starts after the schedule was terminated', async () => {
  await using runtime = open()
  await runtime.schedule('hourly', hourly)
  await runtime.engine.service.api.terminate({ address: SCHEDULE, reason: 'unused' })
  const schedule = await runtime.schedule('hourly', hourly)
  await assert.rejects(schedule.trigger(), { code: 'NotFound' })
})

test('a second start of a schedule with another plan finds the schedule', async () => {
  await using runtime = open()
  const start = (cron: string) => {
    const plan = {
      pattern: { cron, timeZone: 'UTC' },
      type: 'job',
      input: {},
      missed: 'last',
      overlap: 'skip',
    }
    return runtime.engine.service.api.start({ address: SCHEDULE, input: { id: 'hourly', plan } })
  }
  assert.equal((await start('0 * * * *')).created, true)
  assert.equal((await start('30 * * * *')).created, false)
})

test('an event that a schedule ignores causes no warning', async () => {
  await using runtime = open()
  // The second program sets the same plan while the schedule is busy with its first tick.
  await Promise.all([runtime.schedule('hourly', hourly), runtime.schedule('hourly', hourly)])
  const { api } = runtime.engine.service
  await api.terminate({ address: SCHEDULE, reason: 'unused' })
  const event = { type: 'TRIGGER' }
  await runtime.engine.service.submit({ kind: 'message', commandId: 'late', target: SCHEDULE, event })
  runtime.engine.shard.host.submit({ kind: 'message', commandId: 'unheard', target: SCHEDULE, event })
  await runtime.advance(0)
  assert.deepEqual(runtime.warnings, [])
})

test('a backfill is counted in a paused runtime, although a tick of the schedule is overdue', async () => {
  await using runtime = open()
  const schedule = await runtime.schedule('hourly', hourly)
  await runtime.pause({ reason: 'maintenance' })
  await runtime.advance(2 * HOUR_MS)
  let ticks: number | undefined
  const backfill = schedule.backfill(new Date('2025-12-31T21:00Z'), new Date('2025-12-31T23:00Z'))
  backfill.then(
    count => (ticks = count),
    () => {},
  )
  assert.equal(await until(() => ticks), 3)
})

test('a trigger that is repeated under its id after a reset starts no second actor', async () => {
  await using runtime = open()
  await runtime.schedule('hourly', hourly)
  const { api } = runtime.engine.service
  const { seq: toSeq } = (await api.get({ address: SCHEDULE }))!
  const trigger = async () => {
    await api.send({ address: SCHEDULE, event: { type: 'TRIGGER' }, id: 'once' })
    await runtime.advance(1_000)
  }
  await trigger()
  await api.reset({ address: SCHEDULE, toSeq, reason: 'by mistake', rerun: true })
  await trigger()
  assert.equal((await all(runtime.list(job))).length, 1)
})

test('a schedule goes on after many crashes during the start of one tick', async t => {
  await using runtime = open()
  await runtime.schedule('hourly', hourly)
  const { submit } = ShardService.prototype
  let starts = 0
  t.mock.method(ShardService.prototype, 'submit', function (this: ShardService, command: Command) {
    const isHanging = command.target.startsWith('job/') && ++starts <= CRASHES
    return isHanging ? new Promise(() => {}) : submit.call(this, command)
  })
  await runtime.advance(HOUR_MS - 1)
  const tick = runtime.advance(1)
  for (let crash = 1; crash <= CRASHES; crash++) {
    await untilEqual(() => starts, crash)
    await runtime.crash()
  }
  await tick
  await untilEqual(async () => (await all(runtime.list(job))).length, 1)
})

test('a batch whose record is full fails', async () => {
  await using runtime = open({ limits: { recordBytesMax: 64 * 1024 } })
  const keys = Array.from({ length: 900 }, (_, index) => String(index).padStart(100, '0'))
  await Promise.all(keys.map(key => runtime.actor(idle, key).start(undefined)))
  const batch = await runtime.batch('b', idle, {}, { terminate: 'unused' })
  await untilEqual(async () => (await batch.getSnapshot())?.status, 'error')
  await assert.rejects(batch.output(), { message: /at most 65536/ })
  assert.deepEqual(await all(runtime.deadLetters.list()), [])
})

test('a batch looks for its actors again within a minute, also after a long outage', async t => {
  await using runtime = open()
  const fail = () => Promise.reject(new Error('unreachable'))
  const outage = t.mock.method(ShardService.prototype, 'addresses', fail)
  const batch = await runtime.batch('b', idle, {}, { terminate: 'unused' })
  await runtime.advance(HOUR_MS)
  const before = outage.mock.callCount()
  await runtime.advance(HOUR_MS)
  assert.ok(outage.mock.callCount() - before >= 50)
  outage.mock.restore()
  await runtime.advance(2 * 60_000)
  assert.equal((await batch.getSnapshot())?.status, 'done')
})
