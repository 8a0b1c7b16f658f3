/**
 * What 1.7 has decided about a stop or an end stays as it is, and what comes after the upgrade follows today's rules.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { createRuntime } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/terminal.ts'
import { clockFrom, readJson, unpack } from '../archives.ts'
import { actors, order, world } from './actors.ts'

/** The status, and the calls after the upgrade. */
const EXPECTED: Readonly<Record<string, string>> = {
  stoppedSaga: 'stopped unlock',
  awaitedCharge: 'stopped release',
  interruptedFinally: 'stopped unlock',
  startedMachine: 'stopped refund',
  lostRace: 'done',
  losingRace: 'done unlock',
  racing: 'done refund',
  returned: 'done unlock',
  restarting: 'done unlock',
  takenEvent: 'done',
}

test('runs that 1.7 has stored halfway continue, and their entries of both formats pass verify --strict', async t => {
  const path = join(unpack(t, 'halfway/stored.tar.gz'), 'journal')
  const { killedAt } = readJson(`${path}.seen.json`)
  const logger = { warn() {}, error() {} }
  await using runtime = await createRuntime({ actors, path, logger, ...clockFrom(killedAt!) })
  for (const key of ['lostRace', 'racing', 'racing', 'takenEvent'])
    await runtime.actor(order, key).send({ type: 'GO' })

  const found: Record<string, string> = {}
  for (const key of Object.keys(EXPECTED)) {
    const { status } = await runtime.actor(order, key).waitFor('done')
    const calls = world.done.filter(call => call.startsWith(`${key} `)).map(call => call.slice(key.length))
    found[key] = status + calls.join('')
  }
  assert.deepEqual(found, EXPECTED)
  assert.equal(await runtime.actor(order, 'restarting').output(), 'next run')
  assert.equal(await runtime.actor(order, 'takenEvent').output(), 'PAID')
  await runtime.stop()

  const definitions = fileURLToPath(import.meta.resolve('./definitions.ts'))
  const { code, stdout, stderr } = await perdure(
    undefined,
    'verify',
    path,
    '--strict',
    '--actors',
    definitions,
  )
  assert.equal(code, 0, stdout + stderr)
})
