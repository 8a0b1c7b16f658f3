/** What `perdure doctor` checks when there are both a directory and servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRuntime } from '../../../runtime/index.js'
import { ofClusterOrDirectory } from '../../../runtime/tools/cli/commands/doctor.js'
import { Running } from '../../scenarios/cli/terminal.js'
import { strict } from '../../support/http-fixture.js'
import { add, RepairFixture } from '../../support/repair-fixture.js'

test('a directory is checked instead of a cluster only when it is named, or there is no cluster', async t => {
  const fixture = await RepairFixture.open(t)
  const nats = fixture.server.url
  const embedded = fixture.path('embedded')
  await (await createRuntime({ actors: [strict], path: embedded })).stop()
  const subjects = async (path: string) => (await ofClusterOrDirectory({ nats }, path)).map(one => one.about)
  assert.ok((await subjects(embedded)).includes('dead letters'))
  await assert.rejects(subjects(fixture.path('nothing')), { code: 'StreamMismatch' })

  await add(await fixture.start('m1'), 's-1', 1)
  assert.ok((await subjects(embedded)).includes('shards'))
  const doctor = (...args: string[]) =>
    new Running(embedded, ['doctor', ...args], undefined, { NATS_URL: nats }).ended()
  const ofCluster = await doctor()
  assert.match(ofCluster.stdout, /^good +shards/m)
  assert.doesNotMatch(ofCluster.stdout, /dead letters/)
  const ofMember = await doctor('--path', fixture.path('m1'))
  assert.equal(ofMember.code, 0)
  assert.match(ofMember.stdout, /a member of 'perdure' with id \w+[\s\S]*^good +journal of shard 0 +intact/m)
  assert.doesNotMatch(ofMember.stdout, /^good +shards/m)
})

test('the check of a cluster warns of dead letters that are dropped within a week', async t => {
  const fixture = await RepairFixture.open(t)
  const member = await fixture.start('m1', {}, { deadLetterAgeMsMax: 3 * 86_400_000 })
  const warnings = async () => {
    const findings = await ofClusterOrDirectory({ nats: fixture.server.url }, fixture.path('nothing'))
    return findings.filter(({ about }) => about === 'old dead letters')
  }
  await add(member, 's-1', 1)
  assert.deepEqual(await warnings(), [])
  await assert.rejects(member.actor(strict, 's-1').ask({ type: 'ADD', n: -1 }), { code: 'StepFailed' })
  const [finding] = await warnings()
  assert.equal(finding?.verdict, 'poor')
  assert.match(finding!.found, /will be dropped for their age/)
})
