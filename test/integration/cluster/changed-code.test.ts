/** Members whose definitions have changed within their version. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { attempts, doorEndingIn, paymentWith } from '../../support/changing-code.js'
import { deployments, owningAll } from '../../support/deployments.js'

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

test('a member with another structure is refused until no actor and no member uses the version', async t => {
  const deploy = await deployments(t)
  const [shut, locked] = [doorEndingIn('shut'), doorEndingIn('locked')]
  let old = await deploy('old', [shut])
  await Promise.all(KEYS.map(key => old.actor(shut, key).start(undefined)))
  await assert.rejects(deploy('new', [locked]), {
    code: 'InvalidDefinition',
    message: /6 active actors of the cluster started on: .*states.shut was removed/,
  })
  await old.stop()
  await assert.rejects(deploy('old', [locked]), /started on: .*states.shut was removed/)

  old = await deploy('old', [shut])
  await Promise.all(KEYS.map(key => old.actor(shut, key).send({ type: 'GO' })))
  await assert.rejects(deploy('new', [locked]), /running members start new actors on/)
  await old.stop()

  await using member = await deploy('new', [locked])
  assert.deepEqual(await member.actor(locked, 'a').output(), { last: 'shut' })
  await member.actor(locked, 'z').send({ type: 'GO' }, { start: undefined })
  assert.deepEqual(await member.actor(locked, 'z').output(), { last: 'locked' })
})
