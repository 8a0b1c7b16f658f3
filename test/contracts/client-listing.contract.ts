/** Client contract for local and remote runtimes: lists of actors. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { setup } from 'xstate'
import { type Client, defineMachine, type Query } from '#runtime/index.ts'
import { counterMachine } from '#test/support/engine-counter.ts'
import { add, counter } from './client.contract.ts'
import type { FixtureMaker } from './client-fixtures.ts'

const deep = defineMachine({
  machine: setup({ types: { events: {} as { type: 'IN' } }, actors: { kid: counterMachine } }).createMachine({
    id: 'deep',
    initial: 'a',
    states: {
      a: {
        invoke: { src: 'kid', id: 'kid', input: { from: 0 } },
        initial: 'b',
        states: { b: { on: { IN: 'c' } }, c: { tags: 'inner' } },
      },
    },
  }),
  version: '1',
  create: () => undefined,
})

export function clientListingContract(name: string, fixture: FixtureMaker): void {
  suite(`${name}: a list`, () => {
    listsContract(fixture)
    searchContract(fixture)
  })
}

function listsContract(fixture: FixtureMaker): void {
  test('pages through the root actors of one type in key order', async () => {
    await using w = await fixture([counter, deep], { pageRowsMax: 3 })
    const keys = ['b', 'a', 'd', 'c', 'f', 'e', 'g']
    for (const key of keys) await w.client.actor(counter, key).send(add(1))
    for (const key of ['x', 'y', 'z']) await w.client.actor(deep, key).start(undefined)
    await w.crash()
    const ids = [...keys].sort().map(key => `counter/${key}`)
    assert.deepEqual(await listed(w.client, counter), ids)
    assert.deepEqual(await listed(w.client, counter, { limit: 4 }), ids.slice(0, 4))
    assert.deepEqual(await listed(w.client, counter, { limit: 0 }), [])
    assert.deepEqual(await listed(w.client, deep), ['deep/x', 'deep/y', 'deep/z'])
    for await (const row of w.client.list(deep, { limit: 1 }))
      assert.deepEqual([row.id, row.value, row.seq], ['deep/x', { a: 'b' }, 1])
  })

  test('returns the original keys, which address the actors', async () => {
    await using w = await fixture([counter])
    const keys = ['b.11', 'ü/%', 'x%2Ey']
    for (const key of keys) await w.client.actor(counter, key).send(add(1))
    const found: string[] = []
    for await (const { id, key } of w.client.list(counter)) {
      found.push(key)
      assert.equal(w.client.actor(counter, key).id, id)
      assert.equal((await w.client.actor(counter, key).getSnapshot())?.context.n, 1)
    }
    assert.deepEqual(found.sort(), keys.sort())
  })

  test('filters by state, tag, status and idle time', async () => {
    await using w = await fixture([counter, deep])
    for (const key of ['a', 'b', 'c']) await w.client.actor(counter, key).send(add(1))
    await w.client.actor(counter, 'b').send({ type: 'STOP' })
    await w.client.actor(counter, 'c').terminate('enough')
    await w.client.actor(deep, 'in').send({ type: 'IN' })
    await w.client.actor(deep, 'out').start(undefined)
    assert.deepEqual(await listed(w.client, counter, { status: 'active' }), ['counter/a'])
    assert.deepEqual(await listed(w.client, counter, { status: 'stopped' }), ['counter/c'])
    assert.deepEqual(await listed(w.client, counter, { state: 'stopped' }), ['counter/b'])
    assert.deepEqual(await listed(w.client, counter, { tag: 'open' }), ['counter/a', 'counter/c'])
    assert.deepEqual(await listed(w.client, deep, { state: 'a.c' }), ['deep/in'])
    assert.deepEqual(await listed(w.client, deep, { tag: 'inner', status: 'active' }), ['deep/in'])
    assert.deepEqual(await listed(w.client, counter, { idleMs: 3_600_000 }), [])
    assert.equal((await listed(w.client, counter, { idleMs: 0 })).length, 3)
  })
}

function searchContract(fixture: FixtureMaker): void {
  const priced = defineMachine({
    machine: counterMachine,
    type: 'priced',
    version: '1',
    create: () => ({ from: 0 }),
    attributes: ({ context: { n } }) => ({ n, size: n > 2 ? 'big' : 'small', on: new Date(n) }),
  })

  test('filters by attributes and version across pages, and agrees with count', async () => {
    await using w = await fixture([priced], { pageRowsMax: 2 })
    for (let n = 0; n < 7; n++) await w.client.actor(priced, `k${n}`).send(add(n))
    const found = async (query: Query<{ n: number; size: string; on: Date }>) => {
      const keys: string[] = []
      for await (const { key } of w.client.list(priced, query)) keys.push(key)
      assert.equal(await w.client.count(priced, query), keys.length)
      return keys.join(' ')
    }
    assert.equal(await found({ where: { size: 'big' } }), 'k3 k4 k5 k6')
    assert.equal(await found({ where: { size: 'big', n: { lte: 4 } } }), 'k3 k4')
    assert.equal(await found({ where: { n: { in: [1, 5, 9] } } }), 'k1 k5')
    assert.equal(await found({ where: { on: { lt: new Date(2) } } }), 'k0 k1')
    assert.equal(await found({ version: '1', where: { n: 6 } }), 'k6')
    assert.equal(await found({ version: '2' }), '')
    assert.equal(await found({ retrying: true }), '')
    for await (const { attributes } of w.client.list(priced, { where: { n: 4 } }))
      assert.deepEqual(attributes, { n: 4, size: 'big', on: new Date(4) })
    // @ts-expect-error there is no such attribute
    w.client.list(priced, { where: { sise: 'big' } })
    // @ts-expect-error counter has no attributes
    w.client.list(counter, { where: { n: 1 } })
  })
}

async function listed(client: Client, ...asked: Parameters<Client['list']>): Promise<string[]> {
  const ids: string[] = []
  for await (const one of client.list(...asked)) ids.push(one.id)
  return ids
}
