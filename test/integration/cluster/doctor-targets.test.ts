/** What `perdure doctor` checks when there are both a directory and servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ofClusterOrDirectory } from '../../../runtime/cli/commands/doctor.js'
import { createRuntime } from '../../../runtime/index.js'
import { Running } from '../../scenarios/cli/terminal.js'
import { strict } from '../../support/http-world.js'
import { add, RepairWorld } from '../../support/repair-world.js'

test('a directory is checked instead of a cluster only when it is named, or there is no cluster', async t => {
  const world = await RepairWorld.open(t)
  const nats = world.server.url
  const embedded = world.path('embedded')
  await (await createRuntime({ actors: [strict], path: embedded })).stop()
  const subjects = async (path: string) => (await ofClusterOrDirectory({ nats }, path)).map(one => one.about)
  assert.ok((await subjects(embedded)).includes('dead letters'))
  await assert.rejects(subjects(world.path('nothing')), { code: 'StreamMismatch' })

  await add(await world.start('m1'), 's-1', 1)
  assert.ok((await subjects(embedded)).includes('shards'))
  const doctor = (...args: string[]) =>
    new Running(embedded, ['doctor', ...args], undefined, { NATS_URL: nats }).ended()
  const ofCluster = await doctor()
  assert.match(ofCluster.stdout, /^good +shards/m)
  assert.doesNotMatch(ofCluster.stdout, /dead letters/)
  const ofMember = await doctor('--path', world.path('m1'))
  assert.equal(ofMember.code, 0)
  assert.match(ofMember.stdout, /a member of 'perdure' with id \w+[\s\S]*^good +journal of shard 0 +intact/m)
  assert.doesNotMatch(ofMember.stdout, /^good +shards/m)
})

test('the check of a cluster warns of dead letters that are dropped within a week', async t => {
  const world = await RepairWorld.open(t)
  const member = await world.start('m1', {}, { deadLetterAgeMsMax: 3 * 86_400_000 })
  const warnings = async () => {
    const findings = await ofClusterOrDirectory({ nats: world.server.url }, world.path('nothing'))
    return findings.filter(({ about }) => about === 'old dead letters')
  }
  await add(member, 's-1', 1)
  assert.deepEqual(await warnings(), [])
  await assert.rejects(member.actor(strict, 's-1').ask({ type: 'ADD', n: -1 }), { code: 'StepFailed' })
  const [finding] = await warnings()
  assert.equal(finding?.verdict, 'poor')
  assert.match(finding!.found, /will be dropped for their age/)
})
