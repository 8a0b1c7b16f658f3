/** What reset, fork and retry do to schedules and batches. consumer-groups/rewind.test.ts has the groups. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow } from '#machines/index.ts'
import { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { all } from '#test/support/bank.ts'
import { newsroom, publish } from '#test/support/newsroom.ts'
import { untilEqual } from '#test/support/until.ts'

const HOUR_MS = 3_600_000
const job = defineWorkflow({ type: 'job', version: '1', *run(_, _input: { at: number }) {} })

test('a schedule that is reset starts no tick twice and goes on, and it cannot be forked', async () => {
  await using runtime = new VirtualTimeRuntime({ actors: [job] })
  const { api } = runtime.engine.service
  const address = 'perdure:schedule/hourly'
  const schedule = await runtime.schedule('hourly', {
    cron: '0 * * * *',
    start: job,
    input: {},
    missed: 'all',
  })
  await schedule.next()
  const { seq: toSeq } = (await api.get({ address }))!
  await runtime.advance(3 * HOUR_MS)
  const before = await all(runtime.list(job))
  assert.equal(before.length, 3)
  await api.reset({ address, toSeq, reason: 'by mistake' })
  await runtime.advance(2 * HOUR_MS)
  const after = await all(runtime.list(job))
  assert.deepEqual([after.length, after.slice(0, 3)], [5, before])

  await assert.rejects(api.fork({ address, key: 'copy' }), {
    code: 'NotHandled',
    message: /cannot be forked.*create a schedule with another id/,
  })
  assert.equal(await api.get({ address: 'perdure:schedule/copy' }), undefined)
  assert.deepEqual(await api.retry({ address }), { begun: 0 })
})

test('a batch that is reset does not apply its operation twice, while its fork is a new batch', async () => {
  await using runtime = new VirtualTimeRuntime({ actors: [newsroom] })
  const { api } = runtime.engine.service
  const address = 'perdure:batch/b'
  const untilDone = (batch: string) =>
    untilEqual(async () => (await api.get({ address: batch }))?.status, 'done')
  const seqOfDesk = async () => (await runtime.actor(newsroom, 'a').getSnapshot())!.seq
  await publish(runtime, 'a', 1)
  await runtime.batch('b', newsroom, {}, { send: { type: 'PUBLISH', news: [] } })
  await untilDone(address)
  const seq = await seqOfDesk()

  await assert.rejects(api.reset({ address, toSeq: 1, reason: 'again' }), /allow that with 'rerun'/)
  await api.reset({ address, toSeq: 1, reason: 'again', rerun: true })
  await untilDone(address)
  assert.equal(await seqOfDesk(), seq)

  await assert.rejects(api.fork({ address, atSeq: 1, key: 'copy' }), /allow that with 'rerun'/)
  await api.fork({ address, atSeq: 1, key: 'copy', rerun: true })
  await untilDone('perdure:batch/copy')
  assert.equal(await seqOfDesk(), seq + 1)
})
