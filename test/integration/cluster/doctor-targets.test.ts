/** What `perdure doctor` checks when there are both a directory and servers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createRuntime } from '../../../runtime/index.js'
import { ofClusterOrDirectory } from '../../../runtime/tools/cli/commands/doctor.js'
import { Running } from '../../scenarios/cli/terminal.js'
import { makeDeadLetter } from '../../support/dead-letter.js'
import { strict } from '../../support/http-fixture.js'
import { connectionTo, managerOf } from '../../support/nats/nats-fixture.js'
import { add, RepairFixture } from '../../support/repair-fixture.js'

test('a directory is checked instead of a cluster only when it is named, or there is no cluster', async t => {
  const fixture = await RepairFixture.open(t)
  const nats = fixture.server.url
  const embedded = fixture.path('embedded')
  await (await createRuntime({ actors: [strict], path: embedded })).stop()
  const subjects = async (path: string) => (await ofClusterOrDirectory({ nats }, path)).map(one => one.about)
  assert.ok((await subjects(embedded)).includes('dead letters'))
  await assert.rejects(subjects(fixture.path('nothing')), { code: 'StreamMismatch' })
  const doctor = (...args: string[]) =>
    new Running(embedded, ['doctor', ...args], undefined, { NATS_URL: nats }).ended()
  assert.match((await doctor()).stdout, /dead letters/)

  await add(await fixture.start('m1'), 's-1', 1)
  assert.ok((await subjects(embedded)).includes('shards'))
  const ofCluster = await doctor()
  assert.match(ofCluster.stdout, /^good +shards/m)
  assert.doesNotMatch(ofCluster.stdout, /dead letters/)
  const ofMember = await doctor('--path', fixture.path('m1'))
  assert.equal(ofMember.code, 0)
  assert.match(ofMember.stdout, /a member of 'perdure' with id \w+[\s\S]*^good +journal of shard 0 +intact/m)
  assert.doesNotMatch(ofMember.stdout, /^good +shards/m)
  const ofBoth = await new Running(fixture.path('m1'), ['doctor'], undefined, { NATS_URL: nats }).ended()
  assert.match(ofBoth.stdout, /^good +shards[\s\S]*^good +journal of shard 0/m)
  const ofPath = await new Running(fixture.path('m1'), ['doctor']).ended()
  assert.match(ofPath.stdout, /^good +journal of shard 0/m)
  assert.doesNotMatch(ofPath.stdout, /^good +shards|default address/m)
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
  await makeDeadLetter(member, 'strict/s-1', { type: 'ADD', n: -1 }, fixture.server.url)
  const [finding] = await warnings()
  assert.equal(finding?.verdict, 'poor')
  assert.match(finding!.found, /will be dropped for their age/)
})

test('every lost stream is a finding, and the start of a member brings these back', async t => {
  const fixture = await RepairFixture.open(t)
  await fixture.live('m1')
  const { streams } = await managerOf(await connectionTo(t, fixture.server.url))
  const lost = ['PERDURE_EVENTS', 'PERDURE_IMAGES', 'KV_perdure_members']
  for (const stream of lost) await streams.delete(stream)
  const badStreams = async () =>
    (await ofClusterOrDirectory({ nats: fixture.server.url }, fixture.path('nothing'))).flatMap(
      ({ about, verdict }) => (verdict === 'bad' && /^stream (.*)/.exec(about)?.[1]) || [],
    )
  assert.deepEqual(await badStreams(), lost)
  await fixture.start('m1')
  assert.deepEqual(await badStreams(), [])
})
