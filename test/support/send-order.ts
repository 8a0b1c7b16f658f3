/** A workflow whose asynchronous schemas a test holds up, and the checks of order that every kind of client must pass. */
import assert from 'node:assert/strict'
import { z } from 'zod'
import { type Client, defineWorkflow } from '#runtime/index.ts'

const held = new Map<string, Promise<boolean>>()

/** Holds up the checks of an item. The result ends them. */
export function hold(item: string): (isValid: boolean) => void {
  let end!: (isValid: boolean) => void
  held.set(item, new Promise(resolve => (end = resolve)))
  return end
}

const item = z.string().refine(async name => held.get(name) ?? true)

export const basket = defineWorkflow({
  type: 'basket',
  version: '1',
  input: z.object({ first: item }),
  events: { CHECKED: z.object({ item }), PLAIN: z.object({ item: z.string() }), END: z.object({}) },
  context: { items: [] as string[] },
  *run({ receive, context }, { first }) {
    context.items.push(first)
    for (;;) {
      const event = yield* receive(['CHECKED', 'PLAIN', 'END'])
      if (event.type === 'END') return context.items
      context.items.push(event.item)
    }
  },
})

export async function assertSendOrder(client: Pick<Client, 'actor'>, key: string): Promise<void> {
  const handle = (name = key) => client.actor(basket, name)
  const [endStart, endSlow, endRefused] = ['start', 'slow', 'refused'].map(name => hold(`${key} ${name}`))
  hold('for ever')
  const aborting = new AbortController()
  const sent = [
    handle().start({ first: `${key} start` }),
    handle().send({ type: 'PLAIN', item: '1' }),
    handle().send({ type: 'CHECKED', item: `${key} slow` }),
    assert.rejects(handle().send({ type: 'CHECKED', item: `${key} refused` }), { code: 'InvalidEvent' }),
    assert.rejects(
      handle().ask({ type: 'CHECKED', item: 'for ever' }, { signal: aborting.signal }),
      /enough/,
    ),
    assert.rejects(handle().ask({ type: 'PLAIN', item: 'never' }, { signal: aborting.signal }), /enough/),
    handle().ask({ type: 'CHECKED', item: '2' }),
    handle().ask({ type: 'PLAIN', item: '3' }),
    handle().send({ type: 'END' }),
  ]
  await handle(`${key}-other`).start({ first: 'not held up' })
  aborting.abort(new Error('enough'))
  endRefused!(false)
  await Promise.all(sent.slice(3, 6))
  endSlow!(true)
  endStart!(true)
  await Promise.all(sent)
  assert.deepEqual(await handle().output(), [`${key} start`, '1', `${key} slow`, '2', '3'])

  const other = handle(`${key}-other`)
  await Promise.all([other.send({ type: 'CHECKED', item: 'last' }), other.terminate('done')])
  assert.deepEqual((await other.getSnapshot())!.context.items, ['not held up', 'last'])
  await assertOperationsFollow(client, `${key}-operated`)
}

/** Operations read their actor before they send anything. Each comes after commands that were not awaited. */
async function assertOperationsFollow(client: Pick<Client, 'actor'>, key: string): Promise<void> {
  const handle = client.actor(basket, key)
  const add = (item: string, type: 'PLAIN' | 'CHECKED' = 'PLAIN') => handle.send({ type, item })
  const [, , forked] = await Promise.all([handle.start({ first: 'a' }), add('b'), handle.fork(`${key}-1`)])
  assert.deepEqual(forked.snapshot.context.items, ['a', 'b'])
  const [, second] = await Promise.all([add('c', 'CHECKED'), handle.fork(`${key}-2`)])
  assert.deepEqual(second.snapshot.context.items, ['a', 'b', 'c'])
  const [, , reset] = await Promise.all([add('d'), add('e'), handle.reset({ toSeq: 4, reason: 'undo e' })])
  assert.deepEqual(reset.snapshot.context.items, ['a', 'b', 'c', 'd'])
  await Promise.all([add('f'), handle.quarantine('after f')])
  assert.equal((await handle.getSnapshot())!.context.items.at(-1), 'f')

  for (const operation of ['upgrade', 'retry', 'erase'] as const) {
    const fresh = client.actor(basket, `${key}-${operation}`)
    await Promise.all([fresh.start({ first: 'a' }), fresh[operation]()])
    assert.equal((await fresh.getSnapshot()) === undefined, operation === 'erase')
  }
}
