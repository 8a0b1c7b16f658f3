/** Members whose definitions have changed within their version. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assign } from 'xstate'
import { attempts, paymentWith } from '#test/support/changing-code.ts'
import { deployments, keyOn, owningAll } from '#test/support/deployments.ts'
import { LARGE, orderWith } from '#test/support/edited-code.ts'
import { JOBS, jobsWith } from '#test/support/limited-jobs.ts'
import { until } from '#test/support/until.ts'

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']

test('a member with an empty disk replays each entry by the policy of its time', async t => {
  const deploy = await deployments(t)
  const seqs: number[] = []
  for (const [index, count] of [2, 3, 1].entries()) {
    const payment = paymentWith(attempts(count), { hasAudit: index > 0 })
    await using member = await deploy(`m${index}`, [payment])
    await owningAll(member)
    const actor = member.actor(payment, 'p')
    const until = ({ context }: { context: { results: string[] } }) => context.results.length > index
    seqs.push((await actor.ask({ type: 'PAY' }, { start: undefined, until })).snapshot.seq)
    await actor.send({ type: 'PAY' }, { delayMs: 3_600_000 })
    const past = await Promise.all(seqs.map(atSeq => actor.getSnapshot({ atSeq })))
    assert.deepEqual(
      past.map(snapshot => snapshot?.context.results.join()),
      ['2', '2,3', '2,3,1'].slice(0, index + 1),
    )
  }
})

test('an edited machine is rolled out and back, with old and new code on different members', async t => {
  const deploy = await deployments(t)
  const before = orderWith()
  const after = orderWith({ on: { HOLD: 'review' }, states: { review: { on: { OK: 'paid' } } } })
  const old = await deploy('old', [before])
  await owningAll(old)
  await Promise.all(Array.from({ length: 16 }, (_, index) => old.actor(before, `k${index}`).start(undefined)))
  const member = await deploy('new', [after])
  await owningAll(old, member)
  const [stayed, moved] = [old, member].map(owner => old.actor(before, keyOn(owner, 'order')))
  assert.equal((await stayed!.ask({ type: 'HOLD' })).handled, false)
  assert.equal((await moved!.ask({ type: 'HOLD' })).snapshot.value, 'review')
  const young = old.actor(before, keyOn(member, 'order', 'young'))
  await young.start(undefined)
  await assert.rejects(deploy('third', [before]), /does not fit the edited order@1/)

  await member.stop()
  await owningAll(old)
  assert.equal((await young.ask({ type: 'PAY' })).snapshot.value, 'charging')
  await moved!.send({ type: 'OK' })
  await assert.rejects(moved!.ask({ type: 'OK' }), /does not fit/)

  await owningAll(old, await deploy('new', [after], { isEmpty: true }))
  await moved!.waitFor('paid')
})

test('a member without `previous` is refused unless it has `migrate`, which works on an empty disk', async t => {
  const deploy = await deployments(t)
  const before = orderWith()
  const old = await deploy('old', [before])
  await owningAll(old)
  await old.actor(before, 'o').start(undefined)
  await assert.rejects(deploy('new', [orderWith({ options: { version: '2' } })]), /order@1, which is missing/)
  const after = orderWith({
    options: {
      version: '2',
      migrate: (old: { context: object }) => ({ value: 'paid', context: old.context }),
    },
  })
  const member = await deploy('new', [after])
  await old.stop()
  await owningAll(member)
  await member.actor(after, 'o').upgrade()
  assert.equal((await member.actor(after, 'o').getSnapshot())?.value, 'paid')
})

test('after an edit, a former standby infers the past, and a batch finds the actors in their new substate', async t => {
  const deploy = await deployments(t)
  const orderIn = (inside: object, total: () => number) =>
    orderWith({
      context: LARGE,
      open: { initial: 'new', states: { new: inside } },
      on: { ADD: { actions: assign({ total }) } },
      options: { snapshotEvery: 1000 },
    })
  const options = { own: { digestEvery: 1000 } }
  const before = orderIn({}, () => 6)
  const old = await deploy('a', [before], options)
  const other = await deploy('b', [before], options)
  await owningAll(old, other)
  const key = keyOn(old, 'order')
  const keys = [key, keyOn(other, 'order')]
  for (const key of [...keys, ...keys])
    await old.actor(before, key).send({ type: 'ADD' }, { start: undefined })
  // A member opens its standby copies one by one. Without a copy, it would later count as a member with an empty disk.
  await until(() => old.owned.every(shard => other.shard(shard) !== undefined) || undefined)
  await Promise.all([old.stop(), other.stop()])

  const reworded = orderIn({}, () => 3 + 3)
  const first = await deploy('b', [reworded], options)
  await owningAll(first)
  assert.equal((await first.actor(reworded, key).getSnapshot({ atSeq: 2 }))?.inferred, true)
  await assert.rejects(first.actor(reworded, key).fork('copy', { atSeq: 2 }), /only inferred/)
  await first.actor(reworded, key).fork('copy', { atSeq: 2, acceptInferred: true })
  keys.push('copy')
  await first.stop()

  const after = orderIn({ initial: 'valid', states: { valid: {} } }, () => 6)
  const member = await deploy('b', [after], options)
  const batch = await member.batch('pay', after, { state: 'open.new.valid' }, { send: { type: 'PAY' } })
  assert.equal((await batch.output()).applied, keys.length)
  const then = (await member.actor(after, key).getSnapshot({ atSeq: 2 }))!
  assert.deepEqual([then.value, then.context.total, then.inferred], [{ open: 'new' }, 6, true])
})

test('a member warns once of a renamed machine, and applies an added limit to the calls that were running', async t => {
  const deploy = await deployments(t)
  const [order, unlimited] = [orderWith(), jobsWith({}, { hang: true })]
  const old = await deploy('a', [order, unlimited.job])
  await owningAll(old)
  for (const key of KEYS) await old.actor(order, key).start(undefined)
  for (const key of JOBS) await old.actor(unlimited.job, key).start()
  await until(() => unlimited.seen.running === JOBS.length || undefined)
  await old.stop({ graceMs: 0 })

  const { job, seen } = jobsWith({ concurrency: 2 })
  const warned: object[] = []
  const warn = (fields: object, message: string) => void (message.includes('renamed') && warned.push(fields))
  const renamed = orderWith({ options: { type: 'purchase' } })
  const member = await deploy('a', [renamed, job], { options: { logger: { warn, error() {} } } })
  await owningAll(member)
  await Promise.all(JOBS.map(key => member.actor(job, key).output()))
  assert.ok(seen.most <= 2, `${seen.most} ran at once`)
  assert.deepEqual(warned, [{ type: 'order' }])
})

test('under an unchanged limit, a call that a deploy has interrupted keeps its turn', async t => {
  const deploy = await deployments(t)
  const [before, after] = [jobsWith({ concurrency: 1 }, { hang: true }), jobsWith({ concurrency: 1 })]
  const old = await deploy('a', [before.job])
  await owningAll(old)
  for (const key of JOBS) await old.actor(before.job, key).start()
  const interrupted = await until(() => before.seen.begun[0])
  await old.stop({ graceMs: 0 })
  await deploy('a', [after.job])
  assert.equal(await until(() => after.seen.begun[0]), interrupted)
})
