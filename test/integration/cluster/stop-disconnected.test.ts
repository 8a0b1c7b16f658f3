/** Stopping a member while the servers are down. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { UnavailableError } from '#actors/errors/errors.ts'
import { strict } from '#test/support/http-fixture.ts'
import { serverFor } from '#test/support/nats/nats-fixture.ts'
import { runningMember } from '#test/support/running-member.ts'
import { ended, until } from '#test/support/until.ts'

for (const when of ['before it stops', 'while it stops'] as const)
  test(`a member stops without its servers and rejects pending asks if they die ${when}`, async t => {
    const server = await serverFor(t)
    const member = await runningMember(t, [strict], { servers: server.url, name: 'alone', shards: 8 })
    await until(() => member.owned.length === 8 || undefined)
    const actor = member.actor(strict, 's-1')
    await actor.send({ type: 'ADD', n: 1 })
    const stopping = when === 'while it stops' ? member.stop() : undefined
    await server.kill()
    const asked = actor.ask({ type: 'ADD', n: 1 })
    const [, told] = await ended(Promise.allSettled([stopping ?? member.stop(), asked]))
    assert.ok(told.status === 'rejected' && told.reason instanceof UnavailableError, String(told.status))
    assert.equal(member.membership.isValid(), false)
  })
