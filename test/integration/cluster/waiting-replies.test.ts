/** The owner of a shard delays a command's reply until the actor has reached a state. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { connect as connectNats, headers } from '@nats-io/transport-node'
import { createMachine } from 'xstate'
import { defineMachine, defineWorkflow } from '#runtime/index.ts'
import { deployments, keyOn, owningAll } from '#test/support/deployments.ts'
import { NEVER_MS } from '#test/support/timeouts.ts'
import { until } from '#test/support/until.ts'

const door = defineMachine({
  machine: createMachine({
    id: 'door',
    initial: 'locked',
    states: { locked: { on: { UNLOCK: 'closed' } }, closed: { on: { OPEN: 'open' } }, open: {} },
  }),
  version: '1',
})

/** A workflow accepts any tag in `until`, since the events that it waits for are not known statically. */
const approval = defineWorkflow({
  type: 'approval',
  version: '1',
  types: { events: {} as { type: 'ANSWER'; isGranted: boolean } },
  *run({ receive }) {
    const { isGranted } = yield* receive('ANSWER')
    return isGranted
  },
})

test('a command whose list of states has a malformed name is refused, and its shard goes on', async t => {
  const deploy = await deployments(t)
  const errors: string[] = []
  const logger = { warn() {}, error: (_: object, message: string) => void errors.push(message) }
  const member = await deploy('a', [approval], { options: { logger } })
  const handle = member.actor(approval, 'a')
  await handle.start(undefined)
  await using nats = await connectNats({ servers: deploy.url })

  const fields = headers()
  fields.set('Perdure-Until', '["#"]')
  fields.set('Perdure-Reply', 'perdure.r.foreign.1')
  const event = JSON.stringify({ type: 'ANSWER', isGranted: true })
  await nats.request('perdure.cmd.approval.a', event, { headers: fields, timeout: NEVER_MS })
  const { snapshot } = await handle.ask({ type: 'ANSWER', isGranted: false })
  assert.deepEqual(errors, [])
  assert.equal(snapshot.output, false)
})

test('an owner that stops sends its waiting replies, so their senders follow the next owner', async t => {
  const deploy = await deployments(t, { waitingRepliesMs: NEVER_MS, clusterAnswerMs: NEVER_MS })
  const [sender, owner] = [await deploy('a', [door]), await deploy('b', [door])]
  await owningAll(sender, owner)
  const handle = sender.actor(door, keyOn(owner, 'door'))
  await handle.start(undefined)

  const opened = handle.ask({ type: 'UNLOCK' }, { until: 'open' })
  await until(async () => (await handle.getSnapshot())?.value === 'closed')
  await owner.stop()
  await handle.send({ type: 'OPEN' })
  const { snapshot, duplicate } = await opened
  assert.deepEqual([snapshot.value, duplicate], ['open', false])
})
