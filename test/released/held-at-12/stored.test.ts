/** This release does not write format 12. It refuses data that is held there, and opens it whole after the release. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { CURRENT_FORMAT } from '#actors/model/formats.ts'
import { createRuntime } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { schemaAt } from '#test/support/earlier-schemas.ts'
import { untilEqual } from '#test/support/until.ts'
import { readJson, unpack } from '../archives.ts'
import { type Host, restoreBackup, testStored } from '../hosts.ts'
import { optionsOf, order, world } from './actors.ts'

const SCHEMA_OF_1_7 = 15
const DEFINITIONS = fileURLToPath(import.meta.resolve('./definitions.ts'))

function flagsOf({ path, servers, clusterName = 'perdure' }: Host): string[] {
  return servers === undefined ? ['--path', path] : ['--nats', servers, '--cluster-name', clusterName]
}

function journalsOf({ path, servers }: Host): string[] {
  return servers === undefined ? [path] : [join(path, 'shard-0'), join(path, 'shard-1')]
}

async function run(...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await perdure(undefined, ...words)
  assert.equal(code, 0, stdout + stderr)
  return stdout + stderr
}

testStored(
  'held-at-12',
  'the start is refused until the hold is released, and then all work ends',
  async host => {
    assert.match(await run('format', ...flagsOf(host)), /format 12\nheld +since .*refuse to start/s)
    await assert.rejects(createRuntime(optionsOf(host)), {
      code: host.servers === undefined ? 'JournalTooOld' : 'ClusterRefused',
      message:
        host.servers === undefined ? /'perdure format release --path / : /'perdure format release --nats /,
    })
    for (const journal of journalsOf(host)) assert.equal(schemaAt(journal), SCHEMA_OF_1_7)

    await run('format', 'release', ...flagsOf(host))
    await finishOrders(host, readJson(`${host.path}.seen.json`))
    for (const journal of journalsOf(host)) await run('verify', journal, '--strict', '--actors', DEFINITIONS)
  },
)

testStored(
  'held-at-12',
  'a backup is restored with its hold, and all work ends after the release',
  async host => {
    const restored = await restoreBackup(host)
    assert.match(await run('format', ...flagsOf(restored)), /held +since/)
    await run('format', 'release', ...flagsOf(restored))
    await finishOrders(restored, readJson(`${host.path}.seen.json`))
  },
)

test('a command that writes is refused too, also if only the journal has the hold, as in a replica', async t => {
  const path = join(unpack(t, 'held-at-12/stored.tar.gz'), 'journal')
  rmSync(join(path, 'format-hold.json'))
  const { code, stderr } = await perdure(undefined, 'erase', 'order/open', '--path', path)
  assert.equal(code, 3)
  assert.match(stderr, /perdure format release --path/)
  assert.equal(schemaAt(path), SCHEMA_OF_1_7)
})

/** @param seen the idempotency keys of the calls that 2.0 has begun */
async function finishOrders(host: Host, seen: Record<string, string>): Promise<void> {
  const calls: [name: string, idempotencyKey: string][] = []
  world.call = async (name, idempotencyKey) => void calls.push([name, idempotencyKey])
  const options = optionsOf(host)
  await using runtime = await createRuntime({ ...options, limits: { ...options.limits, formatWaitMs: 1 } })
  await untilEqual(() => runtime.format, CURRENT_FORMAT)

  const open = runtime.actor(order, 'open')
  for (const id of ['first item', 'second item']) await open.send({ type: 'ADD' }, { id })
  await open.send({ type: 'CONFIRM' })
  assert.equal(await open.output(), 2)
  for (const key of ['charging', 'retrying', 'shipping'])
    assert.equal(await runtime.actor(order, key).output(), 1)
  assert.equal((await runtime.actor(order, 'canceled').waitFor('done')).status, 'stopped')

  const repeated = ['canceled refund', 'charging charge', 'retrying charge', 'shipping ship']
  const added = ['charging ship', 'open charge', 'open ship', 'retrying ship']
  assert.deepEqual(calls.map(([name]) => name).sort(), [...repeated, ...added].sort())
  for (const name of repeated) assert.equal(Object.fromEntries(calls)[name], seen[name], name)
}
