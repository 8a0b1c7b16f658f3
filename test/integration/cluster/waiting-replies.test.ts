/** The owner of a shard delays a command's reply until the actor has reached a state. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect as connectNats, headers } from '@nats-io/transport-node'
import { createMachine } from 'xstate'
import { defineMachine } from '#runtime/index.ts'
import { deployments } from '#test/support/deployments.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'

const door = defineMachine({
  machine: createMachine({
    id: 'door',
    initial: 'locked',
    states: { locked: { on: { UNLOCK: 'closed' } }, closed: { on: { OPEN: 'open' } }, open: {} },
  }),
  version: '1',
})

test('a command with an empty list of states is refused, and its shard goes on', async t => {
  const deploy = await deployments(t)
  const errors: string[] = []
  const logger = { warn() {}, error: (_: object, message: string) => void errors.push(message) }
  const member = await deploy('a', [door], { options: { logger } })
  const handle = member.actor(door, 'd')
  await handle.start(undefined)
  await using nats = await connectNats({ servers: deploy.url })

  const fields = headers()
  fields.set('Perdure-Until', '[]')
  fields.set('Perdure-Reply', 'perdure.r.foreign.1')
  await nats.request('perdure.cmd.door.d', '{"type":"UNLOCK"}', { headers: fields, timeout: NEVER_MS })
  const { snapshot } = await handle.ask({ type: 'OPEN' })
  assert.deepEqual(errors, [])
  assert.equal(snapshot.value, 'locked')
})
