/** A member tries its code on the runs that wait at the owners of the shards, before it joins. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { activity, defineWorkflow } from '#runtime/index.ts'
import { deployments, owningAll } from '#test/support/deployments.ts'
import { parcelWith, shipped, startParcels } from '#test/support/parcels.ts'
import { untilEqual } from '#test/support/until.ts'

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']

test('a member whose code breaks waiting runs is refused unless it accepts that; a rollback joins', async t => {
  const deploy = await deployments(t)
  const [first, second] = [parcelWith(['charge']).parcel, parcelWith(['mail', 'charge']).parcel]
  const old = await deploy('old', [first])
  await owningAll(old)
  await startParcels(old, first, KEYS)
  await assert.rejects(deploy('new', [second]), {
    code: 'InvalidDefinition',
    message: /6 of 6 waiting runs.*\nparcel\/.*'charge.*'mail/,
  })
  assert.equal(old.membership.members().length, 1)
  assert.deepEqual(await shipped(old, first, ['a']), ['a'])

  const forced = await deploy('new', [second], { options: { acceptBrokenRuns: true } })
  await old.stop()
  await owningAll(forced)
  await startParcels(forced, second, ['g'])
  const back = await deploy('old', [first])
  await forced.stop()
  assert.deepEqual(await shipped(back, first, KEYS.slice(1)), KEYS.slice(1))
})

test('the first member of a stopped cluster starts, and suspends the runs that its functions break', async t => {
  const deploy = await deployments(t)
  const { parcel } = parcelWith(['charge'])
  const old = await deploy('only', [parcel])
  await owningAll(old)
  await startParcels(old, parcel, KEYS)
  await old.stop()

  const edited = defineWorkflow({
    type: 'parcel',
    version: '1',
    actors: { charge: activity(async () => {}), mail: activity(async () => {}) },
    *run({ mail }) {
      yield* mail()
    },
  })
  const member = await deploy('only', [edited])
  await untilEqual(async () => (await member.problems()).map(({ count }) => count), [KEYS.length])
})
