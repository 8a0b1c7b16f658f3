/** What `perdure doctor` checks when there are both a directory and servers. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { createRuntime } from '#runtime/index.ts'
import { ofClusterOrDirectory } from '#runtime/tools/cli/commands/doctor.ts'
import { cart } from '#test/scenarios/cli/shop.ts'
import { main, perdure, Running, shop } from '#test/scenarios/cli/terminal.ts'
import { makeDeadLetter } from '#test/support/dead-letter.ts'
import { strict } from '#test/support/http-fixture.ts'
import { blocksOf, readPage } from '#test/support/manual.ts'
import { connectionTo, managerOf } from '#test/support/nats/nats-fixture.ts'
import { add, RepairFixture } from '#test/support/repair-fixture.ts'
import { until } from '#test/support/until.ts'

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

test("the manual's checks before a deploy read the shards of a member or a backup", async t => {
  const fixture = await RepairFixture.open(t, [cart, strict])
  const member = await fixture.start('m1', { shards: 2 })
  writeFileSync(fixture.path('perdure'), `#!/bin/sh\nexec '${process.execPath}' '${main}' "$@"`, {
    mode: 0o755,
  })
  const env = { ...process.env, PATH: `${fixture.path('')}:${process.env.PATH}` }
  const { code } = blocksOf(readPage('docs/operate/deploying.md')).find(({ title }) => title === 'cluster')!
  const [doctor, verify] = code.split('\n') as [string, string]
  /** Resolves with the output, and the verdict of the exit code. */
  const run = (line: string, directory: string) =>
    new Promise<string>(resolve => {
      const script = line.replace('/var/lib/orders', fixture.path(directory)).replace('./orders.ts', shop)
      execFile('sh', ['-c', script], { env }, (error, out, err) =>
        resolve(`${out}${err}${error ? 'failed' : 'passed'}`),
      )
    })
  await member.actor(cart, 'c-1').ask({ type: 'add', item: 'tea' })
  await perdure(undefined, 'backup', fixture.path('backup'), '--nats', fixture.server.url)
  mkdirSync(`${fixture.shard('m1')}.set-aside-1`)
  for (const directory of ['m1', 'backup']) {
    assert.match(await run(doctor, directory), /good +versions +all active actors have.*passed$/s)
    assert.match(await run(verify, directory), /^(.*: 0 cannot continue\n){2}passed$/)
  }

  for (let index = 0; index < 10; index++) await add(member, `s-${index}`, 1)
  const missing = /bad +versions +no definition of strict@\S+ \(10 active\)\n.*failed$/s
  await until(async () => missing.exec(await run(doctor, 'm1')) ?? undefined)
  await fixture.stop('m1')
  assert.match(await run(doctor, 'm1'), missing)
  assert.match(await run(verify, 'm1'), /strict\/s-0 cannot continue.*failed$/s)
})
