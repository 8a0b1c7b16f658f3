/** A remote client whose requests overtake each other, as they may on separate connections. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Api } from '#actors/contract/contract.ts'
import { UnavailableError } from '#actors/errors/errors.ts'
import { RemoteService } from '#runtime/api/remote/remote-service.ts'
import { defineMachine } from '#runtime/index.ts'
import type { VirtualTimeRuntime } from '#runtime/tools/testing/test-runtime.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { engineFixture, gate } from '#test/support/engine-fixture.ts'
import { verbTransport } from '#test/support/verb-transport.ts'

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })

function remoteOf({ engine: { bindings, service } }: VirtualTimeRuntime, verbs: Partial<Api>): RemoteService {
  const { clock, limits } = service
  const transport = verbTransport(verbs, limits)
  const mintId = () => service.mintId()
  return new RemoteService({ transport, bindings, clock, limits, logger: console, mintId })
}

test('the history shows a state that was committed before a slow subscription was established', async () => {
  await using rt = await engineFixture([counter])
  const { api } = rt.engine
  const local = rt.actor(counter, 'c')
  await local.send({ type: 'ADD', n: 1 })
  const firstRequest = gate()
  let requests = 0
  const remote = remoteOf(rt, {
    changes: request => api.changes(request),
    get: async request => {
      if (requests++ === 0) await firstRequest.opened
      return api.get(request)
    },
  })
  const { now, stop } = remote.watch(local.id, { next: () => {} })
  const read = remote.states(local.id, 2)[Symbol.asyncIterator]().next()
  await local.send({ type: 'ADD', n: 1 })
  firstRequest.open()
  const subscribedAfter = (await now())?.seq
  stop()
  assert.deepEqual([subscribedAfter, (await read).value?.seq], [3, 3])
})

test('a wait after a command fails if its actor is erased before the subscription is established', async () => {
  await using rt = await engineFixture([counter])
  const { api } = rt.engine
  const remote = remoteOf(rt, {
    changes: request => api.changes(request),
    get: request => api.get(request),
    ask: async request => {
      const reply = await api.ask(request)
      await rt.actor(counter, 'c').erase()
      return reply
    },
  })
  const request = { address: 'counter/c', event: { type: 'ADD', n: 1 }, until: 'done' } as const
  await assert.rejects(remote.served.ask(request), { code: 'NotFound' })
})

test("a request waits for its client's listener, also if the first attempt to add that fails", async () => {
  await using rt = await engineFixture([counter])
  const { api } = rt.engine
  await rt.actor(counter, 'c').send({ type: 'ADD', n: 1 })
  const requests: string[] = []
  const outage = gate()
  const remote = remoteOf(rt, {
    async *events(request) {
      await outage.opened
      if (requests.push('events') === 1) throw new UnavailableError('not connected')
      request.onOpen?.()
      yield* api.events(request)
    },
    history: request => {
      requests.push('history')
      return api.history(request)
    },
  })
  const stop = remote.followEvents('counter/c', () => {})
  const read = remote.entries('counter/c', 0).next()
  outage.open()
  await new Promise(setImmediate)
  await rt.advance(1_000)
  await read
  stop()
  assert.deepEqual(requests, ['events', 'events', 'history'])
})
