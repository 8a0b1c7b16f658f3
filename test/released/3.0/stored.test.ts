import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { test } from 'node:test'
import { createRuntime, type Runtime } from '#runtime/index.ts'
import { TIMEOUT_MS } from '#test/support/timeouts.ts'
import { untilEqual } from '#test/support/until.ts'
import { readJson, unpack } from '../archives.ts'
import { type Host, runOnHost, testStored } from '../hosts.ts'
import { booking, claim, editedClaim, optionsOf, payout, ticket, world } from './actors.ts'

testStored('3.0', 'claims, a rolled back rename and calls without an answer go on', finishAll)

test('3.0, cluster: they also go on after the loss of every disk', { timeout: 2 * TIMEOUT_MS }, t =>
  runOnHost('cluster', unpack(t, '3.0/stored.tar.gz'), host => {
    rmSync(host.path, { recursive: true })
    return finishAll(host)
  }),
)

testStored('3.0', 'an edit is compared with the stored fields and events', async host => {
  await using runtime = await createRuntime({
    ...optionsOf(host),
    actors: [editedClaim, ticket, payout, booking],
  })
  assert.equal((await runtime.actor(editedClaim, 'checked').getSnapshot())?.context.fee, 50)
  const listSuspended = async () => (await runtime.problems()).filter(({ kind }) => kind === 'suspended')
  await untilEqual(async () => (await listSuspended()).map(({ example }) => example.address), ['claim/early'])
})

async function finishAll(host: Host): Promise<void> {
  const seen = readJson(`${host.path}.seen.json`)
  const calls: [key: string, idempotencyKey: string][] = []
  // This error is an answer, so only the stored attempt can put its call in doubt.
  world.call = async (key, idempotencyKey) => {
    calls.push([key, idempotencyKey])
    throw new Error('status 429')
  }
  await using runtime = await createRuntime(optionsOf(host))
  await assertClaimsGoOn(runtime)
  await assertPayoutsEnd(runtime)
  assert.deepEqual(calls, [['retrying', seen.retrying]])

  const { value, context } = (await runtime.actor(ticket, 't').getSnapshot())!
  assert.deepEqual([value, context], ['open', { balance: 70 }])
  const { error } = (await runtime.actor(booking, 'b').getSnapshot())!
  assert.match(JSON.stringify(error), /the seat is gone.*sold out|sold out.*the seat is gone/)
}

async function assertClaimsGoOn(runtime: Runtime): Promise<void> {
  const checked = runtime.actor(claim, 'checked')
  const { context } = (await checked.getSnapshot())!
  assert.ok(context.due.equals('2027-03-01'))
  assert.deepEqual(context.rates, Float16Array.of(0.5))
  assert.equal(await checked.select('isItemShared'), true)
  assert.equal((await checked.getSnapshot({ atSeq: 1 }))?.value, 'checking')
  const { rows } = await runtime.page(claim, { where: { reviewers: 'bo', due: context.due } })
  assert.deepEqual(
    rows.map(({ key }) => key),
    ['checked'],
  )
  assert.equal(await countProblems(runtime, 'ActionFailed'), 1)

  await runtime.actor(claim, 'early').ask({ type: 'CHECKED' }, { until: 'closed' })
}

async function assertPayoutsEnd(runtime: Runtime): Promise<void> {
  for (const [key, output] of Object.entries({
    lost: 'failed: status 504',
    stopped: 'done',
    retrying: 'failed: status 429',
    unknown: 'failed: status 504',
    declined: 'declined: the account is closed',
    stuck: 'done',
  })) {
    await runtime.actor(payout, key).send({ type: 'GO' })
    assert.equal(await runtime.actor(payout, key).output(), output, key)
  }
  // The calls of `lost`, `retrying` and `stopped` are in doubt.
  await untilEqual(() => countProblems(runtime, 'InDoubt'), 3)
}

async function countProblems(runtime: Runtime, errorName: string): Promise<number> {
  const problems = await runtime.problems()
  return problems.reduce((sum, { name, count }) => sum + (name === errorName ? count : 0), 0)
}
