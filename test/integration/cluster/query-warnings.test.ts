/** What a member logs about a query that some shards have no answer to. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { deployments, owningAll } from '#test/support/deployments.ts'
import { until } from '#test/support/until.ts'

test('an attribute is unknown only if no shard has it', async t => {
  const gate = defineMachine({
    machine: createMachine({
      id: 'gate',
      initial: 'shut',
      states: { shut: { on: { GO: 'open' } }, open: {} },
    }),
    version: '1',
    attributes: ({ value }): Record<string, number> => (value === 'open' ? { rare: 1 } : { usual: 1 }),
  })
  const warnings: string[] = []
  const logger = { warn: (_: object, message: string) => void warnings.push(message), error() {} }
  const deploy = await deployments(t, { leaveMsMax: 100 })
  const member = await deploy('a', [gate], { options: { logger } })
  await owningAll(member)
  await Promise.all([...'abcdefgh'].map(key => member.actor(gate, key).start(undefined)))
  await member.actor(gate, 'a').ask({ type: 'GO' })

  assert.equal(await member.api.count({ type: 'gate', where: { rare: 1 } }), 1)
  assert.equal(await member.api.count({ type: 'gate', where: { rar: 1 } }), 0)
  await until(() => warnings.find(one => one.includes("attribute 'rar'")))
  assert.doesNotMatch(warnings.join(), /attribute 'rare'/)
})
