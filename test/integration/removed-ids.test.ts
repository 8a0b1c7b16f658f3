/** The ids of an erased actor outlast an erasure without a runtime, and a restore that distributes the actors anew. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { defineWorkflow, type RuntimeOptions } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { temporaryDirectory } from '#test/support/journal-files.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'

const order = defineWorkflow({ type: 'order', version: '1', *run() {} })
const invoice = defineWorkflow({ type: 'invoice', version: '1', reserveKeyMs: '1d', *run() {} })
const KEYS = ['a', 'b', 'c', 'd', 'e']

test('a repeated start and a reserved key are refused after an offline erasure, and after a move to a cluster', async t => {
  const directory = temporaryDirectory()
  const stops: (() => Promise<unknown>)[] = []
  t.after(() => Promise.all(stops.map(stop => stop())).finally(directory.remove))
  const { url: servers } = await serverFor(t)
  const at = (name: string) => join(directory.path, name)
  const start = async (name: string, options: Partial<RuntimeOptions> = {}) => {
    const logger = { warn() {}, error() {} }
    const runtime = await startRuntime({ actors: [order, invoice], path: at(name), logger, ...options })
    stops.push(() => runtime.stop())
    return runtime
  }
  const run = async (...args: string[]) => {
    const { code, stderr } = await perdure(undefined, ...args)
    assert.equal(code, 0, stderr)
  }

  const first = await start('data')
  for (const key of KEYS) await first.actor(order, key).start(undefined, { id: 'webhook' })
  for (const key of KEYS.slice(1)) await first.actor(order, key).erase()
  for (const key of KEYS) await first.actor(invoice, key).start()
  for (const key of [...KEYS.slice(1), 'unused']) await first.actor(invoice, key).erase()
  await first.stop()
  await run('erase', 'invoice/a', '--path', at('data'))
  await run('erase', 'order/a', '--path', at('data'))
  await run('backup', at('backup'), '--path', at('data'))
  await run('restore', at('backup'), '--nats', servers, '--shards', '3')

  const member = await start('member', { cluster: { servers } })
  await member.resume()
  for (const key of KEYS)
    await assert.rejects(member.actor(order, key).start(undefined, { id: 'webhook' }), {
      code: 'AlreadyExists',
      details: { commandId: 'webhook', isRemoved: true },
    })
  assert.equal(await member.count(order), 0)
  for (const key of KEYS)
    await assert.rejects(member.actor(invoice, key).start(), { code: 'AlreadyExists', message: /reserved/ })
  await member.actor(invoice, 'unused').start()
})
