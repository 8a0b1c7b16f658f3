/** A non-deterministic machine: failover continues from the committed state, and `verify` names the actor that differs. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import type { VerifyReport } from '#runtime/core/engine/verify/verify.ts'
import { counter, dice } from '#test/support/faulty-actors.ts'
import { FaultyMembers } from '#test/support/faulty-members.ts'
import { until } from '#test/support/until.ts'

const CLI = fileURLToPath(new URL('../../../dist/bundle/main.js', import.meta.url))
const ACTORS = fileURLToPath(new URL('../../support/faulty-actors.ts', import.meta.url))
/** The members run the build that `verify` loads. It would take another build for an edit, which may change what a step does. */
const FLEET = { shards: 1, isBundled: false }

function verify(
  journal: string,
  salt: string,
  ...more: string[]
): Promise<{ code: number; report: VerifyReport }> {
  const env = { ...process.env, FAULT_SALT: salt }
  return new Promise(resolve =>
    execFile(
      process.execPath,
      [CLI, 'verify', journal, '--actors', ACTORS, '--json', ...more],
      { env },
      (error, out) => resolve({ code: Number(error?.code ?? 0), report: JSON.parse(out) as VerifyReport }),
    ),
  )
}

test('a value that a step read from outside survives failover; verify names actor and entry', async t => {
  // So that verify names the exact entry. With fewer digests it names the next entry that has a digest.
  const limits = { digestEvery: 1 }
  const members = await FaultyMembers.on(t, { name: 'dice', ...FLEET, limits })
  await members.start('m0', { FAULT_SALT: '10' })
  const client = await members.client()
  const fickle = client.actor(dice, 'fickle')
  for (let n = 0; n < 3; n++) await fickle.ask({ type: 'ROLL' })
  const honest = client.actor(dice, 'honest')
  for (let n = 0; n < 3; n++) await honest.ask({ type: 'PASS' })
  await client.actor(counter, 'c').ask({ type: 'ADD' })

  // A member writes its journal to disk after it has answered.
  await until(async () => (await verify(members.journal('m0', 0), '10')).report.actors === 3 || undefined)
  await members.start('m1', { FAULT_SALT: '1000' })
  const { api } = await members.reach()
  await members.end('m0', 'SIGKILL')
  const before = await until(() => fickle.getSnapshot())
  assert.equal(before?.context.sum, 30, 'as it was committed, whatever the next owner reads from outside')
  const after = await fickle.ask({ type: 'ROLL' })
  assert.equal(after.snapshot.context.sum, 1030)
  const entries = await until(() => api.history({ address: 'dice/fickle' }))
  assert.equal(entries.length, 5)
  await members.stop()

  const journal = members.journal('m1', 0)
  const asFirst = await verify(journal, '10')
  assert.equal(asFirst.report.actors, 3)
  assert.deepEqual(
    asFirst.report.differences.map(({ actor, seq }) => [actor, seq]),
    [['dice/fickle', 5]],
    'the entry that another process made',
  )
  // Code may be edited, and a member cannot know which code wrote the entries before it took the shard.
  assert.deepEqual((await verify(journal, '1000')).report.differences, [])
  const asSecond = await verify(members.journal('m0', 0), '1000')
  assert.equal(asSecond.code, 1)
  assert.deepEqual(
    asSecond.report.differences.map(({ actor, seq }) => [actor, seq]),
    [['dice/fickle', 2]],
    'the first roll',
  )
})

test('verify quarantines only the differing actor, which stays so over failover until released', async t => {
  const limits = { digestEvery: 1 }
  const members = await FaultyMembers.on(t, { name: 'rest', ...FLEET, limits })
  await members.start('m0', { FAULT_SALT: '10' })
  const client = await members.client()
  const [fickle, honest] = [client.actor(dice, 'fickle'), client.actor(dice, 'honest')]
  for (let n = 0; n < 3; n++) await fickle.ask({ type: 'ROLL' })
  for (let n = 0; n < 3; n++) await honest.ask({ type: 'PASS' })

  const into = ['--quarantine', '--nats', members.server.url, '--cluster-name', 'rest']
  // A member writes its journal to disk after it has answered.
  const { code, report } = await until(async () => {
    const found = await verify(members.journal('m0', 0), '1000', ...into)
    return found.report.differences.length > 0 ? found : undefined
  })
  assert.equal(code, 1)
  assert.deepEqual(
    report.differences.map(({ actor, seq }) => [actor, seq]),
    [['dice/fickle', 2]],
  )
  const { api } = await members.reach()
  const resting = async () => (await until(() => api.list({ quarantined: true }))).map(({ id }) => id)
  assert.deepEqual(await resting(), ['dice/fickle'])
  const refused = { code: 'Unavailable', details: { quarantined: 'verify: dice/fickle differs at entry 2' } }
  await assert.rejects(fickle.ask({ type: 'PASS' }), refused)
  assert.equal((await honest.ask({ type: 'PASS' })).snapshot.context.sum, 4)

  // The new member stands for corrected code, which no longer differs.
  await members.start('m1', { FAULT_SALT: '1' })
  await members.end('m0', 'SIGKILL')
  assert.deepEqual(await resting(), ['dice/fickle'])
  await assert.rejects(fickle.ask({ type: 'PASS' }), refused)
  assert.equal((await honest.ask({ type: 'PASS' })).snapshot.context.sum, 5)
  await until(() => api.release({ address: 'dice/fickle' }))
  assert.equal((await fickle.ask({ type: 'PASS' })).snapshot.context.sum, 31)
  assert.deepEqual(await resting(), [])
})
