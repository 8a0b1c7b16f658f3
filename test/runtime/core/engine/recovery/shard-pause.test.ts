/** What waits during a pause and what goes on, and that a pause costs no attempt. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emit, setup } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { callsOf, payments } from '#test/support/payments.ts'
import { ended, until } from '#test/support/until.ts'

const logger = { warn() {}, error() {} }

const bell = defineMachine({
  type: 'bell',
  version: '1',
  retainMs: '1h',
  machine: setup({}).createMachine({
    initial: 'set',
    on: { RING: { actions: emit({ type: 'rang' }) }, END: '.over' },
    states: { set: { after: { 60000: 'due' } }, due: {}, over: { type: 'final' } },
  }),
})

for (const [kind, options] of Object.entries({
  'one attempt': { retry: { attempts: 1 } },
  once: { once: true },
  'a limit': { retry: { attempts: 1 }, concurrency: 3 },
}))
  for (const crashes of [0, 5])
    test(`activities with ${kind} finish or wait, and each runs once after ${crashes} crashes in a pause`, async () => {
      const { payment, calls, respond } = payments(options)
      const limits = { activitiesRunningMax: 1 }
      await using rt = await createTestRuntime({ actors: [payment], logger, limits })
      const names = ['slow', 'queued']
      for (const name of names) await rt.actor(payment, name).start({ name })
      await until(() => calls[0])
      await assert.rejects(rt.pause({ timeoutMs: 0 }), { code: 'Timeout', details: { running: 1 } })
      respond()
      await ended(rt.pause())
      for (let crash = 0; crash < crashes; crash++) {
        names.push(`new${crash}`)
        await rt.actor(payment, `new${crash}`).start({ name: `new${crash}` })
        await rt.crash()
      }
      await rt.advance('1h')
      assert.deepEqual(calls, ['charge slow 1'])
      await rt.resume()
      for (const name of names) await ended(rt.actor(payment, name).output())
      assert.deepEqual(calls.sort(), callsOf(...names))
    })

for (const when of ['before a pause has drained', 'right after a resume'])
  test(`an activity with once is not repeated after a crash ${when}`, async () => {
    const { payment, calls } = payments({ once: true })
    await using rt = await createTestRuntime({ actors: [payment], logger })
    const slow = rt.actor(payment, 'slow')
    await rt.pause()
    await slow.start({ name: 'slow' })
    await rt.resume()
    await until(() => calls[0])
    if (when === 'before a pause has drained') {
      await slow.quarantine('under review')
      await assert.rejects(rt.pause({ timeoutMs: 0 }), { code: 'Timeout' })
      await rt.crash()
      await rt.crash()
      await ended(rt.pause())
      await slow.release()
    }
    await rt.crash()
    await rt.resume()
    await assert.rejects(ended(slow.output()), /at most once/)
    assert.deepEqual(calls, ['charge slow 1'])
  })

test('a crash counts an attempt that a resume has begun without any entry', async () => {
  const { payment, calls } = payments({})
  await using rt = await createTestRuntime({ actors: [payment], logger })
  await rt.pause()
  await rt.actor(payment, 'slow').start({ name: 'slow' })
  await rt.resume()
  await until(() => calls[0])
  await rt.crash()
  assert.equal(await until(() => calls[1]), 'charge slow 2')
})

test('timers, schedules and retention wait for the resume, while commands are applied', async () => {
  await using rt = await createTestRuntime({ actors: [bell], logger })
  await rt.pause()
  const [timed, over] = [rt.actor(bell, 'timed'), rt.actor(bell, 'over')]
  for (const one of [timed, over]) await one.start(undefined)
  await over.send({ type: 'END' })
  await ended(rt.schedule('hourly', { cron: '@hourly', start: bell, missed: 'last', input: {} }))
  const seen = async () => [
    (await timed.getSnapshot())?.value,
    (await over.getSnapshot())?.value,
    await rt.count(bell, { prefix: 'hourly' }),
  ]
  await rt.advance('90m')
  assert.deepEqual(await seen(), ['set', 'over', 0])
  await rt.resume()
  await rt.advance('10m')
  assert.deepEqual(await seen(), ['due', undefined, 1])
})

test('a batch that is started during a pause runs, and an earlier one waits', async () => {
  await using rt = await createTestRuntime({ actors: [bell], logger })
  for (const key of ['a', 'b']) await rt.actor(bell, key).start(undefined)
  await rt.batch('earlier', bell, { prefix: 'a' }, { send: { type: 'END' } })
  await ended(rt.pause())
  await rt.batch('later', bell, { prefix: 'b' }, { send: { type: 'END' } })
  await ended(rt.actor(bell, 'b').output())
  await rt.advance('1s')
  assert.equal((await rt.actor(bell, 'a').getSnapshot())?.value, 'set')
  await rt.resume()
  await ended(rt.actor(bell, 'a').output())
})

test('a consumer finishes its event, and gets the next after the resume', async () => {
  await using rt = await createTestRuntime({ actors: [bell], logger })
  let handled = 0
  let finish = () => {}
  const finished = new Promise<void>(resolve => {
    finish = resolve
  })
  const group = await rt.consumerGroup('mail', bell)
  group.consume(() => {
    handled++
    return finished
  })
  const ring = (key: string) => rt.actor(bell, key).send({ type: 'RING' }, { start: {} })
  await ring('a')
  await until(() => handled || undefined)
  await assert.rejects(rt.pause({ timeoutMs: 0 }), { code: 'Timeout' })
  const paused = rt.pause()
  await ring('b')
  finish()
  await rt.advance('5s')
  await ended(paused)
  const { position } = await rt.stats()
  await rt.advance('5s')
  assert.deepEqual([handled, (await group.status()).handled, (await rt.stats()).position], [1, 1, position])
  await rt.resume()
  await rt.advance('5s')
  assert.deepEqual([handled, (await rt.stats()).deadLetters], [2, 0])
})

test('a pause waits for the lease of a worker, and grants no other', async () => {
  const { payment } = payments({ queue: 'cards' })
  await using rt = await createTestRuntime({ actors: [payment], logger, queues: 'elsewhere' })
  const poll = async () => {
    const request = { method: 'POST', body: '{"max":1}', headers: { 'content-type': 'application/json' } }
    const response = await rt.fetch(new Request('http://localhost/queues/cards/poll', request))
    return ((await response.json()) as { tasks: [{ token: string; input: string }] }).tasks[0]
  }
  for (const name of ['a', 'b']) await rt.actor(payment, name).start({ name })
  const { token } = await poll()
  const timedOut = assert.rejects(rt.pause({ timeoutMs: '1s' }), { details: { running: 1 } })
  await rt.advance('2s')
  await ended(timedOut)
  const next = poll()
  await rt.attempt(token).complete()
  await rt.advance('2s')
  await rt.pause({ timeoutMs: 0 })
  await rt.resume()
  assert.equal((await ended(next)).input, 'b')
})

test('invalid options pause nothing', async () => {
  await using rt = await createTestRuntime({ actors: [bell], logger })
  for (const options of ['a reason', null, { reason: 1 }, { timeoutMs: -1 }, { timeoutMs: 'soon' }])
    await assert.rejects(rt.pause(options as never), { code: 'InvalidEvent' })
  assert.equal((await rt.stats()).paused, undefined)
})
