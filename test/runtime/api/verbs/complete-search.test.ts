/** A search with `complete` fails while the index is known to lack actors, across versions and edits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createMachine } from 'xstate'
import { type AnyDefinition, defineMachine, type PerdureError, type Runtime } from '#runtime/index.ts'
import { createTestRuntime } from '#runtime/tools/testing/index.ts'
import { redeploys } from '#test/support/redeploys.ts'
import { until } from '#test/support/until.ts'

type Context = Record<string, string>

function orderOf(version: string, field: string, options: object = {}, states: object = {}) {
  const machine = createMachine({
    id: 'order',
    types: {} as { context: Context; input: string },
    context: ({ input }) => ({ [field]: input }),
    initial: 'open',
    states: { open: { on: { PAY: 'paid' } }, paid: { type: 'final' }, ...states },
  })
  return defineMachine({ machine, version, ...options })
}

const by = (field: string) => ({
  attributes: ({ context }: { context: Context }) => ({ customer: context[field] }),
})

async function keysOfAnn(runtime: Pick<Runtime, 'list'>, order: AnyDefinition, query: object = {}) {
  const keys: string[] = []
  const search = { where: { customer: 'ann' }, complete: true, ...query }
  for await (const { key } of runtime.list(order, search as never)) keys.push(key)
  return keys
}

/** Repeats the search while it fails with a retryable error. Returns the keys, or the message of another error. */
function outcome(runtime: Runtime, order: AnyDefinition, query?: object): Promise<string[] | string> {
  return until(() =>
    keysOfAnn(runtime, order, query).catch((error: PerdureError) =>
      error.retryable ? undefined : error.message,
    ),
  )
}

async function pay(runtime: Runtime, order: ReturnType<typeof orderOf>, key: string): Promise<void> {
  await runtime.actor(order, key).start('ann')
  await runtime.actor(order, key).send({ type: 'PAY' })
}

test('it fails until each of three versions has the attribute, and then finds all actors', async t => {
  const deploy = redeploys(t)
  const [v1, v2] = [orderOf('1', 'buyer'), orderOf('2', 'client', { attributes: () => ({ other: 1 }) })]
  await pay((await deploy(v1)).runtime, v1, 'a')
  await pay((await deploy(v2)).runtime, v2, 'b')
  const v3With = (...previous: AnyDefinition[]) => orderOf('3', 'customer', { ...by('customer'), previous })

  const order = v3With(v1, v2)
  const { runtime, lines } = await deploy(order)
  await pay(runtime, order, 'c')
  assert.match(String(await outcome(runtime, order)), /no actor of version '1' has the attribute 'customer'/)
  await assert.rejects(runtime.count(order, { where: { customer: 'ann' }, complete: true } as never), {
    code: 'Unavailable',
  })
  assert.deepEqual(await outcome(runtime, order, { version: '3' }), ['c'])
  // An ordinary search warns only of the version without any attributes, since those of version 2 may be sparse.
  for (const _ of [1, 2]) assert.deepEqual(await keysOfAnn(runtime, order, { complete: false }), ['c'])
  const warnings = lines.filter(line => line.startsWith('a query by attribute'))
  assert.deepEqual(
    warnings.map(line => /version '(\d)'/.exec(line)?.[1]),
    ['1'],
  )

  const withoutV2 = await deploy(v3With(orderOf('1', 'buyer', by('buyer'))))
  assert.match(String(await outcome(withoutV2.runtime, order)), /no actor of version '2'/)
  const all = await deploy(v3With(orderOf('1', 'buyer', by('buyer')), orderOf('2', 'client', by('client'))))
  assert.deepEqual(await outcome(all.runtime, order), ['a', 'b', 'c'])
})

test('it fails while stored actors are being indexed, but not in a new store', async () => {
  const searched = orderOf('1', 'customer', by('customer'))
  await using fresh = await createTestRuntime({ actors: [searched] })
  await fresh.actor(searched, 'a').start('ann')
  assert.deepEqual(await keysOfAnn(fresh, searched), ['a'])
  // The first runtime has stopped before its backfill began, so the next one cannot trust the index yet.
  await fresh.crash()
  await assert.rejects(keysOfAnn(fresh, searched), { code: 'Unavailable', retryable: true })
  await fresh.advance('1m')
  assert.deepEqual(await keysOfAnn(fresh, searched), ['a'])
  await assert.rejects(keysOfAnn(fresh, searched, { complete: 'yes' }), { code: 'InvalidEvent' })
})

test('an actor that ended before an edit gains an attribute, and keeps it when its field is renamed', async t => {
  const deploy = redeploys(t)
  const first = orderOf('1', 'buyer')
  await pay((await deploy(first)).runtime, first, 'a')
  const edited = orderOf('1', 'buyer', by('buyer'), { held: {} })
  const { runtime } = await deploy(edited)
  await pay(runtime, edited, 'b')
  assert.deepEqual(await outcome(runtime, edited), ['a', 'b'])

  const attributes = ({ context }: { context: Context }) => ({ customer: context.client })
  const renamed = orderOf('1', 'client', { attributes }, { held: {}, lost: {} })
  assert.deepEqual(await outcome((await deploy(renamed)).runtime, renamed), ['a', 'b'])
})

test('it fails if the function throws for an old actor, until the function is corrected', async t => {
  const deploy = redeploys(t)
  const first = orderOf('1', 'buyer')
  await pay((await deploy(first)).runtime, first, 'a')
  const strict = ({ context }: { context: Context }) => ({ customer: context.client!.toLowerCase() })
  const edited = orderOf('1', 'client', { attributes: strict }, { held: {} })
  const { runtime } = await deploy(edited)
  await pay(runtime, edited, 'b')
  assert.match(String(await outcome(runtime, edited)), /'attributes' has thrown/)
  assert.match(String(await outcome((await deploy(edited)).runtime, edited)), /'attributes' has thrown/)

  const lenient = ({ context }: { context: Context }) => ({ customer: context.client ?? context.buyer })
  const corrected = orderOf('1', 'client', { attributes: lenient }, { held: {} })
  assert.deepEqual(await outcome((await deploy(corrected)).runtime, corrected), ['a', 'b'])
})
