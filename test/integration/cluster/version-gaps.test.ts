/** The gaps between versions and a complete search, where the actors of a version are spread over shards. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AnyDefinition, defineStore } from '#runtime/index.ts'
import { perdure } from '#test/scenarios/cli/in-process.ts'
import { deployments, owningAll } from '#test/support/deployments.ts'
import { untilEqual } from '#test/support/until.ts'

const store = { context: (name: string) => ({ name }), on: { touch: () => {} } }
const walletOf = (version: string, options: object = {}) =>
  defineStore({ type: 'wallet', version, store, ...options })
/** Only one wallet has this attribute, so most shards have no actor with it. */
const attributes = ({ context }: { context: { name: string } }) =>
  context.name === 'ann' ? { vip: true } : {}

test('a member names a gap once for all its shards, and a sparse attribute does not fail a search', async t => {
  const deploy = await deployments(t)
  const lines: string[] = []
  const logger = { warn: (_fields: unknown, message: string) => void lines.push(message), error() {} }
  const start = async (wallet: AnyDefinition) => {
    const member = await deploy('a', [wallet], { options: { logger } })
    await owningAll(member)
    return member
  }
  const v1 = walletOf('1')
  const first = await start(v1)
  for (const name of ['ann', ...'bcdefghijk']) await first.actor(v1, name).start(name)
  await first.stop()

  const query = { where: { vip: true }, complete: true } as never
  const second = await start(walletOf('2', { attributes, previous: [v1] }))
  assert.equal(lines.filter(line => line.startsWith("wallet@1 lacks the 'attributes'")).length, 1)
  await assert.rejects(second.count(v1, query), /no actor of version '1' has the attribute 'vip'/)
  const { stdout } = await perdure(undefined, 'doctor', '--nats', deploy.url)
  assert.match(stdout, /^note +version gaps +wallet@1 lacks the 'attributes' .* \(11 actors\)$/m)
  await second.stop()

  const third = await start(walletOf('2', { attributes, previous: [walletOf('1', { attributes })] }))
  await untilEqual(() => third.count(v1, query), 1)
})
