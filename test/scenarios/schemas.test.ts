import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { createStore } from '@xstate/store'
import { z } from 'zod'
import { behavior } from '../../actors/model/definition.js'
import { defineActor } from '../../runtime/index.js'
import { createTestRuntime } from '../../runtime/testing/index.js'

const context = { items: [] as string[] }
const item = z.object({ item: z.string() })

const inDefinition = defineActor({
  type: 'inDefinition',
  schemas: { events: { add: item } },
  store: {
    context,
    on: {
      add: (context, event: { item: string }) => ({ items: [...context.items, event.item] }),
      drop: (context, event: { count: number }) => ({ items: context.items.slice(event.count) }),
    },
  },
})

const inConfig = defineActor({
  type: 'inConfig',
  store: {
    context,
    schemas: { events: { add: item } },
    on: {
      add: (context, event: { item: string }) => ({ items: [...context.items, event.item] }),
      drop: (context, event: { count: number }) => ({ items: context.items.slice(event.count) }),
    },
  },
})

// The types of @xstate/store allow this store only the events that have a schema; JavaScript allows all.
const created = defineActor({
  type: 'created',
  store: createStore({
    context,
    schemas: { events: { add: item } },
    on: {
      add: (context, event) => ({ items: [...context.items, event.item] }),
      ...{
        drop: ({ items }: typeof context, event: { count: number }) => ({ items: items.slice(event.count) }),
      },
    },
  }),
}) as unknown as typeof inConfig

for (const definition of [inDefinition, inConfig, created])
  test(`a store with schemas for some events keeps its other handlers: ${definition.type}`, async () => {
    await using runtime = await createTestRuntime({ actors: [definition] })
    const cart = runtime.actor(definition, 'c')
    await cart.start(undefined)
    await cart.send({ type: 'add', item: 'a' })
    await cart.send({ type: 'add', item: 'b' })
    const { handled, snapshot } = await cart.ask({ type: 'drop', count: 1 })
    assert.deepEqual([handled, snapshot.context.items], [true, ['b']])
    for (const type of ['other', 'constructor'])
      assert.equal((await cart.ask({ type } as never)).handled, false)
    await runtime.crash()
    assert.deepEqual((await cart.getSnapshot({ atSeq: snapshot.seq }))?.context.items, ['b'])
  })

test('an event without a schema keeps the type that its handler gives it', async () => {
  await using runtime = await createTestRuntime({ actors: [inDefinition] })
  const cart = runtime.actor(inDefinition, 'c')
  await cart.send({ type: 'drop', count: 1 }, { start: undefined })
  // @ts-expect-error `count` is a number
  await cart.send({ type: 'drop', count: '1' })
  // @ts-expect-error `item` is a string
  await assert.rejects(cart.send({ type: 'add', item: 1 }), { code: 'InvalidEvent' })
})

test('an entry from before format 5, whose event had no schema, is folded as unhandled', () => {
  const { logic } = inConfig[behavior]
  const formats = { mayUse: (format: number) => format < 5, adoptsChange: () => false }
  const step = { self: 'inConfig/c', parent: undefined, seq: 1, at: 0, seed: 0, formats }
  const { state } = logic.initial(undefined, step)
  const folded = logic.step(state, { type: 'event', event: { type: 'drop', count: 1 } }, step)
  assert.deepEqual(folded, { state, effects: [], handled: false })
})

test('a schema that throws is answered with 400 over HTTP', async t => {
  const url = z.string().refine(text => new URL(text))
  const links = defineActor({
    type: 'links',
    create: () => undefined,
    schemas: { events: { add: z.object({ url }) } },
    store: { context, on: { add: (_context, event: { url: string }) => ({ items: [event.url] }) } },
  })
  await using runtime = await createTestRuntime({ actors: [links] })
  const server = createServer(runtime.handler).listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const response = await fetch(
    `http://127.0.0.1:${(server.address() as AddressInfo).port}/actors/links/l/tell`,
    {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ type: 'add', url: 'no URL' }),
    },
  )
  assert.match(await response.text(), /InvalidEvent.*Invalid URL/)
  assert.equal(response.status, 400)
})
