/** A remote client whose requests overtake each other, as they may on separate connections. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defineActor } from '../../../../runtime/index.js'
import { RemoteService } from '../../../../runtime/transports/remote/remote-service.js'
import { counterMachine } from '../../../support/engine-counter.js'
import { engineFixture, gate } from '../../../support/engine-fixture.js'
import { verbTransport } from '../../../support/verb-transport.js'

const counter = defineActor({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })

test('the history shows a state that was committed before a slow subscription was established', async () => {
  await using rt = await engineFixture([counter])
  const { api, bindings, service } = rt.engine
  const local = rt.actor(counter, 'c')
  await local.send({ type: 'ADD', n: 1 })
  const firstRequest = gate()
  let requests = 0
  const remote = new RemoteService({
    transport: verbTransport(
      {
        changes: request => api.changes(request),
        get: async request => {
          if (requests++ === 0) await firstRequest.opened
          return api.get(request)
        },
      },
      service.limits,
    ),
    bindings,
    clock: service.clock,
    limits: service.limits,
    logger: console,
    mintId: () => service.mintId(),
  })
  const { now, stop } = remote.watch(local.id, { next: () => {} })
  const read = remote.states(local.id, 2)[Symbol.asyncIterator]().next()
  await local.send({ type: 'ADD', n: 1 })
  firstRequest.open()
  const subscribedAfter = (await now())?.seq
  stop()
  assert.deepEqual([subscribedAfter, (await read).value?.seq], [3, 3])
})
