import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineWorkflow } from '#runtime/index.ts'
import { startRuntime } from '#test/support/members.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { openDirectory, readableByOthers } from '#test/support/open-directory.ts'

const order = defineWorkflow({ type: 'order', version: '1', *run(_, _card: string) {} })

test("no other user can read a file of a member's new data directory", async t => {
  const path = openDirectory(t)
  const cluster = { servers: (await serverFor(t)).url, shards: 2 }
  await using member = await startRuntime({ actors: [order], path, cluster, limits: { leaveMsMax: 100 } })
  await member.actor(order, 'o-1').start('4242')
  assert.deepEqual(readableByOthers(path), [])
})
