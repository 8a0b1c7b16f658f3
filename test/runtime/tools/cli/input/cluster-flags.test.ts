import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatServers } from '#runtime/tools/cli/input/cluster-flags.ts'

test('servers are shown without passwords and tokens', () => {
  const nats = 'nats://ann:se@cret@one:4222, secret@two,tls://three:4222'
  assert.equal(formatServers({ nats }), 'nats://one:4222, two,tls://three:4222')
})
