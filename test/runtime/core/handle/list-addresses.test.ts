/** The bounds of time by which a batch selects stay where they are, however late a request arrives and whatever the owner's clock says. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Api } from '#actors/contract/contract.ts'
import { listAddresses } from '#runtime/core/handle/list-addresses.ts'
import { defineMachine } from '#runtime/index.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { engineFixture } from '#test/support/engine-fixture.ts'

const counter = defineMachine({ machine: counterMachine, version: '1', create: () => ({ from: 0 }) })
const KEYS = ['a', 'b', 'c', 'd', 'e']

for (const delayMs of [0, 3, 20_000])
  for (const skewMs of [-1_500, 0, 1_500])
    test(`with requests that take ${delayMs} ms, and a clock that is ${skewMs} ms off`, async () => {
      await using rt = await engineFixture([counter])
      const { service } = rt.engine
      const times: number[] = []
      for (const key of KEYS) {
        await rt.actor(counter, key).send({ type: 'ADD', n: 1 })
        times.push((await service.getState(`counter/${key}`))!.at)
        await rt.advance(1)
      }
      await rt.advance(10_000)
      const list: Api['list'] = async request => {
        await rt.advance(delayMs)
        return service.api.list(request)
      }
      const remote = {
        api: { ...service.api, list },
        clock: Object.create(service.clock, { now: { value: () => service.clock.now() + skewMs } }),
        limits: service.limits,
      }
      const [, from, , until] = times as [number, number, number, number]
      for (const [filter, limit, keys] of [
        [{ startedFrom: from, startedUntil: until }, 10, 'bcd'],
        [{ startedFrom: from }, 2, 'bc'],
        [{ idleSince: from }, 10, 'ab'],
      ] as const) {
        const expected = [...keys].map(key => `counter/${key}`)
        assert.deepEqual(await listAddresses(remote, filter, undefined, limit), expected)
        assert.deepEqual(await service.addresses(filter, undefined, limit), expected)
      }
    })
